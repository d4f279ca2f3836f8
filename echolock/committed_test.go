package echolock_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/echolock"
)

// The client gets these responses whole, whatever error follows them.
func TestCooldown_ErrorAfterBodilessSuccess(t *testing.T) {
	for _, status := range []int{http.StatusNoContent, http.StatusSeeOther} {
		runs := 0
		e := echo.New()
		e.POST("/:order", func(c echo.Context) error {
			runs++
			return errors.Join(c.NoContent(status), errors.New("audit log failed"))
		}, echolock.ByParam("order", echolock.WithLocker(locktest.New(t)), echolock.WithCooldown(time.Minute)))

		for _, want := range []int{status, http.StatusConflict} {
			w := httptest.NewRecorder()
			e.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/42", nil))
			if w.Code != want || runs != 1 {
				t.Errorf("got status %d after %d runs, want %d after one", w.Code, runs, want)
			}
		}
	}
}
