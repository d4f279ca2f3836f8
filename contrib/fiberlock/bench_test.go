package fiberlock_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/gofiber/fiber/v3"
	"github.com/valyala/fasthttp"

	"github.com/latchkit/latchkit/contrib/fiberlock"
	"github.com/latchkit/latchkit/core"
)

// BenchmarkOverhead measures what the middleware adds to a bare handler: the difference from "bare"
// with the same number of routes.
func BenchmarkOverhead(b *testing.B) {
	noOp := fiberlock.WithLocker(core.LockerFunc(func(context.Context, string, ...core.Option) (*core.Lease, error) { return nil, nil }))
	lock, withCooldown := fiberlock.ByParam("order", noOp), fiberlock.ByParam("order", noOp, fiberlock.WithCooldown(time.Second))
	handler := func(c fiber.Ctx) error { c.Status(fiber.StatusCreated); return nil }
	const path = "/orders/:order/pay"

	for _, routes := range []int{1, 1000} {
		for _, c := range []struct {
			name string
			add  func(app *fiber.App)
		}{
			{"bare", func(app *fiber.App) { app.Post(path, handler) }},
			{"no-op locker", func(app *fiber.App) { app.Post(path, lock, handler) }},
			{"no-op locker, cooldown", func(app *fiber.App) { app.Post(path, withCooldown, handler) }},
			{"no-op locker on the app", func(app *fiber.App) { app.Use(lock).Post(path, handler) }},
		} {
			b.Run(fmt.Sprintf("%d routes/%s", routes, c.name), func(b *testing.B) {
				app := fiber.New()
				c.add(app)
				for i := range routes - 1 {
					app.Post(fmt.Sprintf("/orders/:order/step%d", i), handler)
				}
				handle := app.Handler()

				var ctx fasthttp.RequestCtx
				ctx.Request.Header.SetMethod(fiber.MethodPost)
				ctx.Request.SetRequestURI("/orders/42/pay")
				handle(&ctx) // builds the index of routes

				b.ReportAllocs()
				for b.Loop() {
					ctx.Response.Reset()
					handle(&ctx)
				}
				if status := ctx.Response.StatusCode(); status != fiber.StatusCreated {
					b.Errorf("got status %d, want 201", status)
				}
			})
		}
	}
}
