package fiberlock_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gofiber/fiber/v3"
	"github.com/gofiber/fiber/v3/middleware/logger"
	"github.com/gofiber/fiber/v3/middleware/timeout"

	"github.com/latchkit/latchkit/contrib/fiberlock"
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
)

func TestTimeout_InsideTheLockKeepsTheKeyForOneTTL(t *testing.T) {
	const ttl = time.Second
	logged := logtest.Capture(t)
	locks := locktest.New(t)
	finish := make(chan struct{})
	defer close(finish)

	app := fiber.New()
	app.Post("/:order", fiberlock.ByParam("order", fiberlock.WithLocker(locks), fiberlock.WithAcquire(core.WithTTL(ttl))),
		timeout.New(func(fiber.Ctx) error { <-finish; return nil }, timeout.Config{Timeout: time.Millisecond}))

	began := time.Now()
	first := serve(t, app).post("/42")
	timedOut := first.body == "Request Timeout" || first.body == "Service Unavailable" // fiber v3.5 and v3.7
	if !timedOut || !strings.Contains(logged.String(), "timeout.New(lock, config)") {
		t.Errorf("got %+v and the log %q; want fiber's timeout response, and the advice timeout.New(lock, config)", first, logged)
	}

	lease, err := locks.Acquire(t.Context(), "order:42", core.WithWait(30*time.Second))
	if err != nil {
		t.Fatal(err)
	}
	_ = lease.Release(t.Context())
	if took := time.Since(began); took < ttl/2 {
		t.Errorf("the key was free after %v, want at least %v", took, ttl/2)
	}
}

// retryAfterTimeout has the timeout fire while the first handler runs, and respond afterwards. It
// returns the response to a retry, and how often the handler ran.
func retryAfterTimeout(t *testing.T, onTimeout, respond fiber.Handler, opts ...fiberlock.Option) (result, int32) {
	ctx, fire := context.WithCancel(t.Context()) // the timeout treats any end of its context alike
	defer fire()
	timedOut := make(chan struct{})
	var runs atomic.Int32

	app := fiber.New()
	app.Use(logger.New(logger.Config{Stream: io.Discard}), func(c fiber.Ctx) error {
		if runs.Load() == 0 {
			c.SetContext(ctx)
		}
		return c.Next()
	})
	opts = append(opts, fiberlock.WithLocker(locktest.New(t, core.WithWait(30*time.Second))))
	app.Post("/:key", timeout.New(fiberlock.By(fiberlock.Param("key"), opts...), timeout.Config{Timeout: time.Minute, OnTimeout: onTimeout}),
		func(c fiber.Ctx) error {
			if runs.Add(1) == 1 {
				fire()
				<-timedOut
			}
			return respond(c)
		})

	s := serve(t, app)
	s.post("/1")
	close(timedOut)
	retry := s.post("/1")
	return retry, runs.Load()
}

func TestTimeout_OnTimeoutDoesNotDecideTheOutcome(t *testing.T) {
	logtest.Capture(t)

	for config, onTimeout := range map[string]fiber.Handler{
		"none":           nil,
		"writes nothing": func(fiber.Ctx) error { return nil },
		"returns 504":    func(fiber.Ctx) error { return fiber.ErrGatewayTimeout },
		"returns 429":    func(fiber.Ctx) error { return fiber.ErrTooManyRequests },
		"writes 429":     func(c fiber.Ctx) error { return c.Status(http.StatusTooManyRequests).SendString("later") },
		"writes 202":     func(c fiber.Ctx) error { return c.Status(http.StatusAccepted).SendString("later") },
		"resets, writes": func(c fiber.Ctx) error { c.Response().Reset(); return c.SendStatus(http.StatusServiceUnavailable) },
	} {
		for style, c := range map[string]struct {
			respond  fiber.Handler
			status   int
			wantRuns int32
		}{
			"implicit 200": {func(c fiber.Ctx) error { return c.SendString("paid") }, 200, 1},
			"appends":      {func(c fiber.Ctx) error { _, err := c.Status(201).WriteString("paid"); return err }, 201, 1},
			"402":          {func(c fiber.Ctx) error { return c.SendStatus(402) }, 402, 2},
			"error":        {func(fiber.Ctx) error { return fiber.ErrBadGateway }, 502, 2},
		} {
			for _, option := range []fiberlock.Option{fiberlock.WithReplay(time.Hour), fiberlock.WithCooldown(time.Hour)} {
				retry, runs := retryAfterTimeout(t, onTimeout, c.respond, option)

				isRight := retry.status == c.status
				if c.wantRuns == 1 {
					isRight = retry.isCompleted() || retry == result{c.status, "paid", true}
				}
				if runs != c.wantRuns || !isRight {
					t.Errorf("OnTimeout %s, %s: the retry got %+v after %d runs, want %d", config, style, retry, runs, c.wantRuns)
				}
			}
		}
	}
}

// Idempotency is installed on the app, so a route's timeout lies between it and the route's lock.
func TestTimeout_BetweenIdempotencyAndTheLock(t *testing.T) {
	logtest.Capture(t)

	for name, user := range map[string]string{"without a key": "", "with a key": "ada"} {
		t.Run(name, func(t *testing.T) {
			locks := fiberlock.WithLocker(locktest.New(t, core.WithTTL(2*time.Second), core.WithWait(30*time.Second)))
			timedOut := make(chan struct{})
			var runs atomic.Int32

			app := fiber.New()
			app.Use(func(c fiber.Ctx) error {
				c.Request().Header.Set("Idempotency-Key", c.Query("key"))
				return c.Next()
			})
			app.Use(fiberlock.Idempotency(fiberlock.Optional(func(fiber.Ctx) (string, error) { return user, nil }), time.Hour, locks))
			app.Use(func(c fiber.Ctx) error {
				ctx, fire := context.WithCancel(c.Context()) // the timeout treats any end of its context alike
				t.Cleanup(fire)
				c.SetContext(ctx)
				c.Locals("fire", fire)
				return c.Next()
			})
			lock := fiberlock.ByParam("order", locks, fiberlock.WithCooldown(time.Hour))
			app.Post("/:order", timeout.New(lock, timeout.Config{Timeout: time.Minute}), func(c fiber.Ctx) error {
				if runs.Add(1) == 1 {
					c.Locals("fire").(context.CancelFunc)()
					<-timedOut
				}
				return c.SendString("paid")
			})

			s := serve(t, app)
			s.post("/42?key=1")
			close(timedOut)
			if retry := s.post("/42?key=2"); runs.Load() != 1 || !retry.isCompleted() {
				t.Errorf("the retry got %+v after %d runs, want a rejection as completed after 1", retry, runs.Load())
			}
		})
	}
}

// The error cannot be rendered for the first client any more, so there is no response to store.
func TestTimeout_AcceptedErrorIsCompleted(t *testing.T) {
	retry, runs := retryAfterTimeout(t, nil, func(fiber.Ctx) error { return fiber.ErrPaymentRequired },
		fiberlock.WithReplay(time.Hour),
		fiberlock.WithSuccess(func(_ fiber.Ctx, err error) bool { return errors.Is(err, fiber.ErrPaymentRequired) }))

	if runs != 1 || !retry.isCompleted() {
		t.Errorf("the retry got %+v after %d runs, want a rejection as completed after 1", retry, runs)
	}
}
