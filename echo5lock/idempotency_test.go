package echo5lock_test

import (
	"net/http"
	"testing"

	"github.com/labstack/echo/v5"

	"github.com/latchkit/latchkit/echo5lock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestIdempotency(t *testing.T) {
	adaptertest.RunIdempotency(t, adaptertest.Idempotency[echo5lock.KeyFunc, echo5lock.Option, echo.MiddlewareFunc]{
		Keys: keys, Options: options, By: echo5lock.By, Idempotency: echo5lock.Idempotency, Optional: echo5lock.Optional,
		WithFailOpen: echo5lock.WithFailOpen, WithReplayHeader: echo5lock.WithReplayHeader, WithFingerprint: echo5lock.WithFingerprint,
		Mount: func(middlewares []echo.MiddlewareFunc, handle func(adaptertest.Handling) error) http.Handler {
			e := echo.New()
			e.Use(recoverPanics, func(next echo.HandlerFunc) echo.HandlerFunc {
				return func(c *echo.Context) error {
					c.Set("writer", c.Response())
					return next(c)
				}
			})
			e.Use(middlewares...)
			e.Any("/o/:id", func(c *echo.Context) error {
				return handle(adaptertest.Handling{
					W: c.Response(), R: c.Request(), IsWriterWrapped: c.Response() != c.Get("writer"),
					MarkFailed: func() { echo5lock.MarkFailed(c) },
					MarkDone:   func() { echo5lock.MarkDone(c) },
				})
			})
			return e
		},
	})
}
