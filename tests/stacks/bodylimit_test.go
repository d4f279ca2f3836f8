package stacks_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/labstack/echo/v4"
	"github.com/labstack/echo/v4/middleware"
	echo5 "github.com/labstack/echo/v5"
	middleware5 "github.com/labstack/echo/v5/middleware"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/echo5lock"
	"github.com/latchkit/latchkit/echolock"
)

func TestEchoBodyLimit_ChunkedBodyGets413(t *testing.T) {
	locks := locktest.New(t)

	v4, handler4 := echo.New(), func(echo.Context) error { return nil }
	v4.Use(middleware.BodyLimit("1K"))
	v4.POST("/key", handler4, echolock.By(echolock.JSON("order"), echolock.WithLocker(locks)))
	v4.POST("/replay", handler4, echolock.By(echolock.Header("Host"), echolock.WithLocker(locks), echolock.WithReplay(time.Hour)))

	v5, handler5 := echo5.New(), func(*echo5.Context) error { return nil }
	v5.Use(middleware5.BodyLimit(1024))
	v5.POST("/key", handler5, echo5lock.By(echo5lock.JSON("order"), echo5lock.WithLocker(locks)))
	v5.POST("/replay", handler5, echo5lock.By(echo5lock.Header("Host"), echo5lock.WithLocker(locks), echo5lock.WithReplay(time.Hour)))

	for version, service := range map[string]http.Handler{"v4": v4, "v5": v5} {
		for _, path := range []string{"/key", "/replay"} {
			chunked := io.MultiReader(strings.NewReader(strings.Repeat(" ", 5000)))
			w := httptest.NewRecorder()
			service.ServeHTTP(w, httptest.NewRequest(http.MethodPost, path, chunked))
			if w.Code != http.StatusRequestEntityTooLarge {
				t.Errorf("%s %s: got %d %s, want 413", version, path, w.Code, w.Body)
			}
		}
	}
}
