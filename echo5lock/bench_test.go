package echo5lock_test

import (
	"net/http"
	"testing"

	"github.com/labstack/echo/v5"

	"github.com/latchkit/latchkit/echo5lock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func BenchmarkOverhead(b *testing.B) {
	service := func(middlewares ...echo.MiddlewareFunc) http.Handler {
		e := echo.New()
		e.POST("/orders/:order/pay", func(c *echo.Context) error { return c.NoContent(http.StatusCreated) }, middlewares...)
		return e
	}
	adaptertest.BenchmarkOverhead(b, service(), func(o adaptertest.Options) http.Handler {
		return service(echo5lock.ByParam("order", options.Make(adaptertest.HTTPOptions{Options: o})...))
	})
}
