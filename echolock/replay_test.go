package echolock_test

import (
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/echolock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

// An accepted error is rendered by the service's error handler, and replayed as it was.
func TestReplay_AcceptedError(t *testing.T) {
	runs := 0
	e := echo.New()
	e.HTTPErrorHandler = func(err error, c echo.Context) {
		if !c.Response().Committed {
			_ = c.HTML(http.StatusPaymentRequired, "<p>"+err.Error())
		}
	}
	declined := errors.New("declined")
	e.POST("/o/:key", func(echo.Context) error { runs++; return declined },
		echolock.By(echolock.Param("key"), echolock.WithLocker(locktest.New(t)), echolock.WithReplay(time.Hour),
			echolock.WithSuccess(func(_ echo.Context, err error) bool { return errors.Is(err, declined) })))
	for range 2 {
		if w := adaptertest.Post(e, "/o/1", ""); w.Code != http.StatusPaymentRequired || w.Body.String() != "<p>declined" || runs != 1 {
			t.Errorf("got %d %s after %d runs, want 402 <p>declined after 1", w.Code, w.Body, runs)
		}
	}
}
