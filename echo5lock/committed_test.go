package echo5lock_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/echo5lock"
)

// The client gets these responses whole, whatever error follows them.
func TestCooldown_ErrorAfterBodilessSuccess(t *testing.T) {
	for _, status := range []int{http.StatusNoContent, http.StatusSeeOther} {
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
