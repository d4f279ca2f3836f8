package stacks_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/gorilla/websocket"
	"github.com/labstack/echo/v4"
	echo5 "github.com/labstack/echo/v5"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/echo5lock"
	"github.com/latchkit/latchkit/echolock"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/httplock"
)

// A websocket opens behind the middleware, and holds the lock for as long as it is open.
func TestWebsocket(t *testing.T) {
	locks := locktest.New(t)
	onGin := gin.New()
	onGin.GET("/orders/:order", ginlock.ByParam("order", ginlock.WithLocker(locks), ginlock.WithCooldown(time.Minute)),
		func(c *gin.Context) { echoOnce(c.Writer, c.Request) })
	onEcho := echo.New()
	onEcho.GET("/orders/:order", func(c echo.Context) error { echoOnce(c.Response(), c.Request()); return nil },
		echolock.ByParam("order", echolock.WithLocker(locks), echolock.WithCooldown(time.Minute)))
	onEcho5 := echo5.New()
	onEcho5.GET("/orders/:order", func(c *echo5.Context) error { echoOnce(c.Response(), c.Request()); return nil },
		echo5lock.ByParam("order", echo5lock.WithLocker(locks), echo5lock.WithCooldown(time.Minute)))
	onMux := http.NewServeMux()
	onMux.Handle("GET /orders/{order}",
		httplock.ByParam("order", httplock.WithLocker(locks), httplock.WithCooldown(time.Minute))(http.HandlerFunc(echoOnce)))

	order := 0
	for name, handler := range map[string]http.Handler{"gin": onGin, "echo v4": onEcho, "echo v5": onEcho5, "net/http": onMux} {
		t.Run(name, func(t *testing.T) {
			order++ // the one before may be on its way out
			id := strconv.Itoa(order)
			server := httptest.NewServer(handler)
			defer server.Close()
			conn, response, err := websocket.DefaultDialer.Dial(strings.Replace(server.URL, "http", "ws", 1)+"/orders/"+id, nil)
			if err != nil {
				t.Fatalf("opening the WebSocket: %v; the response is %+v", err, response)
			}
			_ = response.Body.Close()
			defer conn.Close()
			if _, err := locks.Acquire(t.Context(), "order:"+id); !errors.Is(err, core.ErrNotAcquired) {
				t.Errorf("while it is open: %v", err)
			}
			if err := conn.WriteMessage(websocket.TextMessage, []byte("hello")); err != nil {
				t.Error(err)
			}
			if _, message, err := conn.ReadMessage(); err != nil || string(message) != "hello" {
				t.Errorf("read %q, %v; want the echo of hello", message, err)
			}
			lease, err := locks.Acquire(t.Context(), "order:"+id, core.WithWait(10*time.Second))
			if err != nil {
				t.Fatal(err)
			}
			_ = lease.Release(context.Background())
		})
	}
}

// echoOnce sends back one message.
func echoOnce(w http.ResponseWriter, r *http.Request) {
	conn, err := new(websocket.Upgrader).Upgrade(w, r, nil)
	if err != nil {
		return // it has responded
	}
	defer conn.Close()
	if kind, message, err := conn.ReadMessage(); err == nil {
		_ = conn.WriteMessage(kind, message)
	}
}
