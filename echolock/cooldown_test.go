package echolock_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/echolock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

// A handler may bypass echo's Response and use the http.ResponseWriter. What it sent counts.
func TestCooldown_FailureOnRawWriter(t *testing.T) {
	e := echo.New()
	e.POST("/o/:id", func(c echo.Context) error {
		http.Error(c.Response().Writer, "failed", http.StatusBadGateway)
		return nil
	}, echolock.ByParam("id", echolock.WithLocker(locktest.New(t)), echolock.WithCooldown(time.Minute)))
	for range 2 {
		if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusBadGateway {
			t.Errorf("got %d %s, want the handler's 502 each time", w.Code, w.Body)
		}
	}
}

// A rewritten path is the same operation, or a client could pay once for each alias.
func TestCooldown_RewrittenPath(t *testing.T) {
	e := echo.New()
	e.Pre(func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c echo.Context) error {
			c.Request().URL.Path = strings.TrimPrefix(c.Request().URL.Path, "/api")
			return next(c)
		}
	})
	e.POST("/o/:id", ok, echolock.ByParam("id", echolock.WithLocker(locktest.New(t)), echolock.WithCooldown(time.Minute)))
	mux := http.NewServeMux()
	mux.Handle("/", e)
	if w := adaptertest.Post(mux, "/o/1", ""); w.Code != http.StatusOK {
		t.Errorf("the first request got %d, want 200", w.Code)
	}
	if w := adaptertest.Post(mux, "/api/o/1", ""); w.Code != http.StatusConflict {
		t.Errorf("once more by another name: got %d, want 409", w.Code)
	}
}
