package fiberlock_test

import (
	"context"
	"io"
	"net"
	"testing"
	"time"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/contrib/fiberlock"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestSuccess_NeverAfterHijack(t *testing.T) {
	app := fiber.New()
	app.Post("/:order", fiberlock.ByParam("order", fiberlock.WithLocker(locktest.New(t)), fiberlock.WithCooldown(time.Hour),
		fiberlock.WithSuccess(func(fiber.Ctx, error) bool { return true })),
		func(c fiber.Ctx) error {
			c.RequestCtx().HijackSetNoResponse(true)
			c.RequestCtx().Hijack(func(conn net.Conn) {
				_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 5\r\n\r\nhello")
			})
			return nil
		})
	s := serve(t, app)

	if first, second := s.post("/42"), s.post("/42"); first.body != "hello" || second != first {
		t.Errorf("got %+v, then %+v; want the same response twice, with the body hello", first, second)
	}
}

// Service code may get c as its context, and derive its own from it.
func TestSuccess_MarkDoneBehindFiberContext(t *testing.T) {
	type ownKey struct{}
	for name, contextOf := range map[string]func(c fiber.Ctx) context.Context{
		"c":            func(c fiber.Ctx) context.Context { return c },
		"a child":      func(c fiber.Ctx) context.Context { return context.WithValue(c, ownKey{}, 1) },
		"c.RequestCtx": func(c fiber.Ctx) context.Context { return c.RequestCtx() },
		"c.Context":    func(c fiber.Ctx) context.Context { return c.Context() },
	} {
		app := newApp(fiber.Config{})
		lock := fiberlock.ByParam("id", fiberlock.WithLocker(locktest.New(t)), fiberlock.WithCooldown(time.Hour))
		app.Post("/o/:id", lock, func(c fiber.Ctx) error {
			httplock.MarkDone(contextOf(c))
			return fiber.ErrBadGateway
		})

		service := asHTTP(app)
		if first, retry := adaptertest.Post(service, "/o/1", "").Code, adaptertest.Post(service, "/o/1", "").Code; first != 502 || retry != 409 {
			t.Errorf("%s: got %d and %d, want 502 and 409", name, first, retry)
		}
	}
}
