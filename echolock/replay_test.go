package echolock_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/echolock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestReplay(t *testing.T) { adaptertest.ReplayCases.RunHTTP(t, adapter) }

func TestReplay_Header(t *testing.T) { api.RunReplayHeader(t) }

func TestReplay_Fingerprints(t *testing.T) {
	adaptertest.RunFingerprints(t, adaptertest.FingerprintOptions[echolock.KeyFunc, echolock.Option]{
		Keys: keys, Options: options, With: echolock.WithFingerprint, Without: echolock.WithoutFingerprint,
		Mount: func(key echolock.KeyFunc, opts []echolock.Option, handler http.HandlerFunc) http.Handler {
			e := echo.New()
			e.POST("/o/:id", echo.WrapHandler(handler), echolock.By(key, opts...))
			return e
		},
	})
}

func TestReplay_ByParamPanics(t *testing.T) {
	defer func() {
		if text := fmt.Sprint(recover()); !strings.Contains(text, `echolock.By(echolock.Join(user, echolock.Header("Idempotency-Key")), echolock.WithReplay(`) {
			t.Errorf("no recipe: %s", text)
		}
	}()
	echolock.ByParam("order", echolock.WithReplay(time.Hour))
}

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
			t.Errorf("%d %s, %d runs", w.Code, w.Body, runs)
		}
	}
}
