package fiberlock_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/contrib/fiberlock"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestIdempotency(t *testing.T) {
	adaptertest.RunIdempotency(t, adaptertest.Idempotency[fiberlock.KeyFunc, fiberlock.Option, fiber.Handler]{
		Keys: keys, Options: options, By: fiberlock.By, Idempotency: fiberlock.Idempotency, Optional: fiberlock.Optional,
		WithFailOpen: fiberlock.WithFailOpen, WithReplayHeader: fiberlock.WithReplayHeader, WithFingerprint: fiberlock.WithFingerprint,
		Buffered: true,
		Mount: func(middlewares []fiber.Handler, handle func(adaptertest.Handling) error) http.Handler {
			app := newApp(fiber.Config{StreamRequestBody: true})
			for _, middleware := range middlewares {
				app.Use(middleware)
			}
			app.All("/o/:id", func(c fiber.Ctx) error {
				return callHTTP(c, func(w http.ResponseWriter, r *http.Request) error {
					return handle(adaptertest.Handling{
						W: w, R: r,
						MarkFailed: func() { fiberlock.MarkFailed(c) },
						MarkDone:   func() { fiberlock.MarkDone(c) },
					})
				})
			})
			return asHTTP(app)
		},
	})
}

// fiber's Bind reads spellings that net/http does not, and none of them may skip the lock.
func TestOptional_OtherSpellings(t *testing.T) {
	for name, test := range map[string]struct {
		key           fiberlock.KeyFunc
		query, cookie string
	}{
		"brackets":           {fiberlock.Query("order"), "order[]=1", ""},
		"nested name":        {fiberlock.JSON("order.id"), "order[id]=1", ""},
		"cookie in capitals": {fiberlock.Cookie("order"), "", "ORDER=1"},
	} {
		app := newApp(fiber.Config{})
		app.Post("/", fiberlock.By(fiberlock.Optional(test.key), fiberlock.WithLocker(locktest.New(t))), func(fiber.Ctx) error { return nil })

		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/?"+test.query, nil)
		r.Header.Set("Cookie", test.cookie)
		if asHTTP(app).ServeHTTP(w, r); w.Code != http.StatusBadRequest {
			t.Errorf("%s: got %d, want 400", name, w.Code)
		}
	}
}

// Service code may get c as its context, and derive its own from it.
func TestMarkDone_BehindFiberContext(t *testing.T) {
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
