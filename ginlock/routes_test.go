package ginlock_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
)

func ada(*gin.Context) (string, error) { return "ada", nil }

// wantResponses sends the same keyed request once for each of wants, which is a status and a body.
func wantResponses(t *testing.T, engine *gin.Engine, body string, wants ...string) {
	t.Helper()
	for i, want := range wants {
		w := postWithKey(engine, body)
		if got := fmt.Sprint(w.Code, " ", w.Body); got != want {
			t.Errorf("request %d: got %q, want %q", i+1, got, want)
		}
	}
}

// numberOrders returns a handler that responds with the number of its run.
func numberOrders() gin.HandlerFunc {
	var orders atomic.Int32
	return func(c *gin.Context) { c.String(http.StatusCreated, "order %d", orders.Add(1)) }
}

func TestRoutes_NoRouteProxy(t *testing.T) {
	legacy := gin.New()
	legacy.POST("/", numberOrders())
	upstream := httptest.NewServer(legacy)
	defer upstream.Close()
	target, err := url.Parse(upstream.URL)
	if err != nil {
		t.Fatal(err)
	}

	engine := gin.New()
	engine.Use(func(c *gin.Context) { c.Request = c.Request.WithContext(t.Context()) }) // cancelable, as a server's is
	engine.Use(ginlock.Idempotency(ada, time.Hour, ginlock.WithLocker(locktest.New(t))))
	engine.NoRoute(gin.WrapH(httputil.NewSingleHostReverseProxy(target)))
	wantResponses(t, engine, "book", "201 order 1", "201 order 1")
}

func TestRoutes_NoRoutePasses(t *testing.T) {
	locker := ginlock.WithLocker(locktest.New(t))
	anonymous := func(*gin.Context) (string, error) { return "", nil }
	failing := func(*gin.Context) (string, error) { return "", errors.New("nobody is logged in") }

	for name, lock := range map[string]gin.HandlerFunc{
		"By":                ginlock.By(ginlock.Header("Idempotency-Key"), locker, ginlock.WithReplay(time.Hour)),
		"no user":           ginlock.Idempotency(anonymous, time.Hour, locker),
		"an error":          ginlock.Idempotency(failing, time.Hour, locker),
		"a path parameter":  ginlock.Idempotency(ginlock.Param("tenant"), time.Hour, locker),
		"too large a body":  ginlock.Idempotency(ada, time.Hour, locker, ginlock.WithMaxBody(2)),
		"a skipped request": ginlock.Idempotency(ada, time.Hour, locker, ginlock.WithSkipper(func(*gin.Context) bool { return true })),
	} {
		t.Run(name, func(t *testing.T) {
			engine := gin.New()
			engine.Use(lock)
			engine.NoRoute(func(c *gin.Context) {
				if body, err := c.GetRawData(); string(body) != "book" {
					t.Errorf("the handler reads %q, %v; want book", body, err)
				}
			}, numberOrders())
			wantResponses(t, engine, "book", "201 order 1", "201 order 2")
		})
	}
}

func TestRoutes_NoRouteLogsTheKeyFunctionsError(t *testing.T) {
	logged := logtest.Capture(t)
	locker := ginlock.WithLocker(locktest.New(t))
	failing := func(*gin.Context) (string, error) { return "", errors.New("the session store is down") }

	engine := gin.New()
	engine.Use(ginlock.Idempotency(ginlock.Param("tenant"), time.Hour, locker), ginlock.Idempotency(failing, time.Hour, locker))
	engine.NoRoute(func(*gin.Context) {})

	engine.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil))
	if logged.String() != "" {
		t.Errorf("a request without the header logged %q, want nothing", logged)
	}

	postWithKey(engine, "book")
	postWithKey(engine, "book")
	if got := logged.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "the session store is down") {
		t.Errorf("got the log %q, want one line with the cause", got)
	}
}

// A fingerprint function may rely on a route, or on a kind of body that the proxied service lacks.
func TestRoutes_NoRouteUsesTheDefaultFingerprintAfterAnError(t *testing.T) {
	for name, fingerprint := range map[string]ginlock.KeyFunc{
		"a body that is not JSON": ginlock.Optional(ginlock.JSONHash()),
		"a path parameter":        ginlock.Param("id"),
	} {
		t.Run(name, func(t *testing.T) {
			engine := gin.New()
			engine.Use(ginlock.Idempotency(ada, time.Hour, ginlock.WithLocker(locktest.New(t)), ginlock.WithFingerprint(fingerprint)))
			engine.NoRoute(numberOrders())

			wantResponses(t, engine, "book", "201 order 1", "201 order 1")
			if w := postWithKey(engine, "lamp"); w.Code != http.StatusUnprocessableEntity {
				t.Errorf("another body got %d %s, want 422", w.Code, w.Body)
			}
		})
	}
}

func TestRoutes_NoRoutePerRouteSeparatesPaths(t *testing.T) {
	engine := gin.New()
	engine.Use(ginlock.Idempotency(ada, time.Hour, ginlock.WithLocker(locktest.New(t)), ginlock.WithPerRoute()))
	engine.NoRoute(numberOrders())

	for _, c := range []struct{ path, want string }{{"/books", "order 1"}, {"/lamps", "order 2"}, {"/books", "order 1"}} {
		r, w := httptest.NewRequest(http.MethodPost, c.path, nil), httptest.NewRecorder()
		r.Header.Set("Idempotency-Key", "k")
		if engine.ServeHTTP(w, r); w.Body.String() != c.want {
			t.Errorf("%s: got %d %s, want %s", c.path, w.Code, w.Body, c.want)
		}
	}
}

// During a deployment the retry may reach an instance that has the route.
func TestRoutes_NoRouteGinsOwnResponseIsNotStored(t *testing.T) {
	belowServerError := ginlock.WithSuccess(func(c *gin.Context) bool { return c.Writer.Status() < 500 })
	engine := gin.New()
	engine.HandleMethodNotAllowed = true
	engine.Use(ginlock.Idempotency(ada, time.Hour, ginlock.WithLocker(locktest.New(t)), belowServerError))

	engine.GET("/other", numberOrders())
	wantResponses(t, engine, "", "404 404 page not found", "404 404 page not found")
	engine.GET("/", numberOrders())
	wantResponses(t, engine, "", "405 405 method not allowed", "405 405 method not allowed")
	engine.POST("/", numberOrders())
	wantResponses(t, engine, "", "201 order 1", "201 order 1")
}

// HandleContext runs the engine's middlewares a second time.
func TestRoutes_NoRouteRewrite(t *testing.T) {
	engine := gin.New()
	engine.Use(ginlock.Idempotency(ada, time.Hour, ginlock.WithLocker(locktest.New(t))))
	engine.POST("/v1", numberOrders())
	engine.NoRoute(func(c *gin.Context) {
		c.Request.URL.Path = strings.TrimSuffix("/v1"+c.Request.URL.Path, "/")
		engine.HandleContext(c)
	})
	wantResponses(t, engine, "book", "201 order 1", "201 order 1")
}
