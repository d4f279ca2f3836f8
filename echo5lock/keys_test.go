package echo5lock_test

import (
	"net/http"
	"testing"

	"github.com/labstack/echo/v5"

	"github.com/latchkit/latchkit/echo5lock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestKeys(t *testing.T) { adaptertest.RunKeys(t, adaptertest.HTTP{Mount: mount}) }

func TestFingerprints(t *testing.T) {
	adaptertest.RunFingerprints(t, adaptertest.FingerprintOptions[echo5lock.KeyFunc, echo5lock.Option]{
		Keys: keys, Options: options, With: echo5lock.WithFingerprint, Without: echo5lock.WithoutFingerprint,
		Mount: func(key echo5lock.KeyFunc, opts []echo5lock.Option, handler http.HandlerFunc) http.Handler {
			e := echo.New()
			e.POST("/o/:id", echo.WrapHandler(handler), echo5lock.By(key, opts...))
			return e
		},
	})
}
