package echolock_test

import (
	"net/http"
	"testing"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/echolock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestKeys(t *testing.T) { adaptertest.RunKeys(t, adaptertest.HTTP{Mount: mount}) }

func TestFingerprints(t *testing.T) {
	adaptertest.RunFingerprints(t, adaptertest.FingerprintOptions[echolock.KeyFunc, echolock.Option]{
		Keys: keys, Options: options, With: echolock.WithFingerprint, Without: echolock.WithoutFingerprint,
		Mount: func(key echolock.KeyFunc, opts []echolock.Option, handler http.HandlerFunc) http.Handler {
			e := echo.New()
			e.POST("/o/:id", echo.WrapHandler(handler), echolock.By(key, opts...))
			return e
		},
	})
}
