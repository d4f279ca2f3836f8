package echo5lock_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/echo5lock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestCooldown(t *testing.T) { adaptertest.CooldownCases.RunHTTP(t, adapter) }

// An error is a failure if the handler has set a status of 200 but begun no body.
func TestCooldown_ErrorAfterBareStatus(t *testing.T) {
	e := echo.New()
	e.POST("/o/:id", func(c *echo.Context) error {
		_ = c.NoContent(http.StatusOK)
		return errors.New("failed")
	}, echo5lock.ByParam("id", echo5lock.WithLocker(locktest.New(t)), echo5lock.WithCooldown(time.Minute)))
	for range 2 {
		if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusOK {
			t.Errorf("%d", w.Code)
		}
	}
}

// The client gets these responses whole, whatever error follows them.
func TestCooldown_ErrorAfterBodilessSuccess(t *testing.T) {
	for _, status := range []int{http.StatusAccepted, http.StatusNoContent, http.StatusSeeOther} {
		runs := 0
		e := echo.New()
		e.POST("/:order", func(c *echo.Context) error {
			runs++
			return errors.Join(c.NoContent(status), errors.New("audit log failed"))
		}, echo5lock.ByParam("order", echo5lock.WithLocker(locktest.New(t)), echo5lock.WithCooldown(time.Minute)))

		for _, want := range []int{status, http.StatusConflict} {
			w := httptest.NewRecorder()
			e.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/42", nil))
			if w.Code != want || runs != 1 {
				t.Errorf("got status %d after %d runs, want %d after one", w.Code, runs, want)
			}
		}
	}
}

func TestCooldown_BodyLimiterResponds(t *testing.T) {
	for name, onReadError := range map[string]func(*echo.Context) error{
		"nothing": func(*echo.Context) error { return nil },
		"JSON":    func(c *echo.Context) error { return c.JSON(http.StatusBadRequest, "unreadable") },
		"String":  func(c *echo.Context) error { return c.String(http.StatusBadRequest, "unreadable") },
	} {
		e := echo.New()
		e.Use(func(next echo.HandlerFunc) echo.HandlerFunc {
			return func(c *echo.Context) error {
				adaptertest.LimitBody(c.Request(), 10, func() { _ = c.NoContent(http.StatusRequestEntityTooLarge) })
				return next(c)
			}
		})
		e.POST("/:order", func(c *echo.Context) error {
			if _, err := io.ReadAll(c.Request().Body); err != nil {
				return onReadError(c)
			}
			return c.NoContent(http.StatusCreated)
		}, echo5lock.ByParam("order", echo5lock.WithLocker(locktest.New(t)), echo5lock.WithCooldown(time.Minute)))

		first, corrected := adaptertest.Post(e, "/42", "more than ten bytes"), adaptertest.Post(e, "/42", "less")
		if first.Code != http.StatusRequestEntityTooLarge || corrected.Code != http.StatusCreated {
			t.Errorf("%s: got %d, then %d", name, first.Code, corrected.Code)
		}
	}
}
