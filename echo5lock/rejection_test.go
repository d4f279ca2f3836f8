package echo5lock_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/echo5lock"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

// A service's own error handler sees the original error, logs it with its cause, and keeps its format.
func TestRejection_CustomErrorHandler(t *testing.T) {
	e := echo.New()
	var got error
	var logged bytes.Buffer
	e.Logger = slog.New(slog.NewJSONHandler(&logged, nil))
	e.HTTPErrorHandler = func(c *echo.Context, err error) {
		got = err
		c.Logger().Error("request failed", "error", err)
		var httpErr *echo.HTTPError
		if !errors.As(err, &httpErr) {
			t.Errorf("the error handler got a %T, want an *echo.HTTPError", err)
			return
		}
		_ = c.HTML(echo.StatusCode(err), "<p>"+httpErr.Message)
	}
	e.POST("/o/:id", ok, echo5lock.ByParam("id", withRefusingLocker(&core.NotAcquiredError{Key: "id:1", RetryAfter: 30 * time.Second})))
	w := adaptertest.Post(e, "/o/1", "")
	var held *core.NotAcquiredError
	var refusal *httplock.Refusal
	if !errors.As(got, &held) || !errors.As(got, &refusal) || held.Key != "id:1" {
		t.Errorf("the error handler got %v, want a Refusal and a NotAcquiredError for id:1", got)
	}
	if w.Code != http.StatusConflict || w.Header().Get("Retry-After") != "1" ||
		!strings.Contains(w.Header().Get("Content-Type"), "html") || !strings.Contains(w.Body.String(), refusal.Title) {
		t.Errorf("got %d %v %s, want 409 with Retry-After 1 and the refusal's title in HTML", w.Code, w.Header(), w.Body)
	}
	if !strings.Contains(logged.String(), "id:1") {
		t.Errorf("the log is %q, want the key id:1 in it", &logged)
	}
}

// Echo's default error handler, also where a service calls it from its own, responds with the problem.
func TestRejection_DefaultErrorHandler(t *testing.T) {
	e := echo.New()
	inner := echo.DefaultHTTPErrorHandler(true)
	e.HTTPErrorHandler = func(c *echo.Context, err error) { inner(c, fmt.Errorf("wrapped: %w", err)) }
	e.POST("/o/:id", ok, echo5lock.ByParam("id", withRefusingLocker(core.ErrNotAcquired)))
	w := adaptertest.Post(e, "/o/1", "")
	if w.Code != http.StatusConflict || w.Header().Get("Content-Type") != "application/problem+json" ||
		!strings.Contains(w.Body.String(), httplock.TypeBusy) {
		t.Errorf("got %d %v %s, want 409 with a problem of the type Busy", w.Code, w.Header(), w.Body)
	}
}

func TestRejection_WithErrorHandler(t *testing.T) {
	for _, q := range []struct {
		name   string
		handle func(c *echo.Context, err error) error
		status int
	}{
		{"returns the refusal", func(_ *echo.Context, err error) error { return err }, http.StatusConflict},
		{"returns its own", func(*echo.Context, error) error { return echo.ErrBadGateway }, http.StatusBadGateway},
		{"responds", func(c *echo.Context, _ error) error { return c.NoContent(http.StatusAccepted) }, http.StatusAccepted},
		{"does nothing", func(*echo.Context, error) error { return nil }, http.StatusConflict},
	} {
		e := echo.New()
		e.POST("/o/:id", ok, echo5lock.ByParam("id", withRefusingLocker(core.ErrNotAcquired), echo5lock.WithErrorHandler(q.handle)))
		if w := adaptertest.Post(e, "/o/1", ""); w.Code != q.status {
			t.Errorf("%s: %d, want %d", q.name, w.Code, q.status)
		}
	}
}

// A response counts even if a middleware's writer hides echo's own.
func TestRejection_BehindAWrappedWriter(t *testing.T) {
	e := echo.New()
	e.Use(func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c *echo.Context) error {
			c.SetResponse(struct{ http.ResponseWriter }{c.Response()})
			return next(c)
		}
	})
	e.POST("/o/:id", ok, echo5lock.ByParam("id", withRefusingLocker(core.ErrNotAcquired), echo5lock.WithErrorHandler(
		func(c *echo.Context, _ error) error { return c.String(http.StatusConflict, "mine") })))
	if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusConflict || w.Body.String() != "mine" {
		t.Errorf("got %d %s, want the error handler's 409 and only its body", w.Code, w.Body)
	}
}
