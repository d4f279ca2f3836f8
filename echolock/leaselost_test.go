package echolock_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/echolock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestLeaseLost(t *testing.T) { adaptertest.LeaseLostCases.RunHTTP(t, adapter) }

func TestLeaseLost_Response(t *testing.T) {
	locks := locktest.New(t)
	for _, writes := range []bool{false, true} {
		e := echo.New()
		var got error
		e.Use(func(next echo.HandlerFunc) echo.HandlerFunc {
			return func(c echo.Context) error { got = next(c); return got }
		})
		e.POST("/o/:id", func(c echo.Context) error {
			if err := locks.ForceRelease(context.Background(), "id:1"); err != nil {
				t.Error(err)
			}
			<-c.Request().Context().Done()
			if writes {
				_ = c.String(http.StatusOK, "done")
			}
			return fmt.Errorf("query: %w", c.Request().Context().Err())
		}, echolock.ByParam("id", echolock.WithLocker(locks)))
		w := adaptertest.Post(e, "/o/1", "")
		if writes && (w.Code != http.StatusOK || w.Body.String() != "done" || errors.Is(got, core.ErrLost)) {
			t.Errorf("a written response: %d %s, %v", w.Code, w.Body, got)
		}
		if !writes && (w.Code != http.StatusServiceUnavailable || w.Header().Get("Retry-After") != "1" || !errors.Is(got, core.ErrLost)) {
			t.Errorf("%d, %v", w.Code, got)
		}
	}
}

// An inner middleware may leave its writer in place, as gzip does. A rejection must not go to that
// writer.
func TestLeaseLost_InnerWriterLeftInPlace(t *testing.T) {
	e := echo.New()
	e.POST("/o/:id", func(echo.Context) error { return core.ErrLost }, echolock.ByParam("id", echolock.WithLocker(locktest.New(t))),
		func(next echo.HandlerFunc) echo.HandlerFunc {
			return func(c echo.Context) error {
				c.Response().Writer = httptest.NewRecorder()
				return next(c)
			}
		})
	if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusServiceUnavailable || !strings.Contains(w.Body.String(), "interrupted") {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}
