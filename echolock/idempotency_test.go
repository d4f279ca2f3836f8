package echolock_test

import (
	"net/http"
	"testing"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/echolock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestIdempotency(t *testing.T) {
	adaptertest.RunIdempotency(t, adaptertest.Idempotency[echolock.KeyFunc, echolock.Option, echo.MiddlewareFunc]{
		Keys: keys, Options: options, By: echolock.By, Idempotency: echolock.Idempotency, Optional: echolock.Optional,
		WithFailOpen: echolock.WithFailOpen, WithReplayHeader: echolock.WithReplayHeader, WithFingerprint: echolock.WithFingerprint,
		Mount: func(middlewares []echo.MiddlewareFunc, handle func(adaptertest.Handling) error) http.Handler {
			e := echo.New()
			e.Use(recoverPanics, func(next echo.HandlerFunc) echo.HandlerFunc {
				return func(c echo.Context) error {
					c.Set("writer", c.Response().Writer)
					return next(c)
				}
			})
			e.Use(middlewares...)
			e.Any("/o/:id", func(c echo.Context) error {
				return handle(adaptertest.Handling{
					W: c.Response(), R: c.Request(), IsWriterWrapped: c.Response().Writer != c.Get("writer"),
					MarkFailed: func() { echolock.MarkFailed(c) },
					MarkDone:   func() { echolock.MarkDone(c) },
				})
			})
			return e
		},
	})
}
