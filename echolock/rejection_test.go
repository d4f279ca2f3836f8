package echolock_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/echolock"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

// A service's own error handler sees the original error and keeps its format.
func TestRejection_CustomErrorHandler(t *testing.T) {
	e := echo.New()
	var got error
	e.HTTPErrorHandler = func(err error, c echo.Context) {
		got = err
		var httpErr *echo.HTTPError
		if !errors.As(err, &httpErr) {
			t.Errorf("the error handler got a %T, want an *echo.HTTPError", err)
			return
		}
		_ = c.HTML(httpErr.Code, "<p>"+fmt.Sprint(httpErr.Message))
	}
	e.POST("/o/:id", ok, echolock.ByParam("id", withRefusingLocker(&core.NotAcquiredError{Key: "id:1", RetryAfter: 30 * time.Second})))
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
}

func TestRejection_WithErrorHandler(t *testing.T) {
	for _, q := range []struct {
		name   string
		handle func(c echo.Context, err error) error
		status int
	}{
		{"returns the refusal", func(_ echo.Context, err error) error { return err }, http.StatusConflict},
		{"returns its own", func(echo.Context, error) error { return echo.ErrTeapot }, http.StatusTeapot},
		{"responds", func(c echo.Context, _ error) error { return c.NoContent(http.StatusAccepted) }, http.StatusAccepted},
		{"does nothing", func(echo.Context, error) error { return nil }, http.StatusConflict},
	} {
		e := echo.New()
		e.POST("/o/:id", ok, echolock.ByParam("id", withRefusingLocker(core.ErrNotAcquired), echolock.WithErrorHandler(q.handle)))
		if w := adaptertest.Post(e, "/o/1", ""); w.Code != q.status {
			t.Errorf("%s: %d, want %d", q.name, w.Code, q.status)
		}
	}
}

// A rejection's error handler may also bypass echo's Response.
func TestRejection_RawWriter(t *testing.T) {
	e := echo.New()
	e.POST("/o/:id", ok, echolock.ByParam("id", withRefusingLocker(core.ErrNotAcquired), echolock.WithErrorHandler(func(c echo.Context, _ error) error {
		http.Error(c.Response().Writer, "mine", http.StatusConflict)
		return nil
	})))
	if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusConflict || w.Body.String() != "mine\n" {
		t.Errorf("got %d %s, want the error handler's 409 and only its body", w.Code, w.Body)
	}
}
