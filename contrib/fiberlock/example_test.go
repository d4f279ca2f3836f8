package fiberlock_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/contrib/fiberlock"
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/httplock"
)

// locks stands in for locks on Redis: core.New(core.Redis(rdb), core.WithPrefix("shop:lock:")).
var locks, _ = core.New(core.Local())

// hold holds a key, as another request would, until release is called.
func hold(key string) (release func()) {
	lease, err := locks.Acquire(context.Background(), key)
	if err != nil {
		panic(err)
	}
	return func() { _ = lease.Release(context.Background()) }
}

// send prints the status of the response to r, its Retry-After, and its body or problem title.
func send(app *fiber.App, r *http.Request) {
	response, err := app.Test(r, fiber.TestConfig{Timeout: time.Minute})
	if err != nil {
		panic(err)
	}
	defer func() { _ = response.Body.Close() }()

	line := fmt.Sprint(response.StatusCode)
	if after := response.Header.Get("Retry-After"); after != "" {
		line += " Retry-After " + after + ":"
	}
	content, _ := io.ReadAll(response.Body)
	body := string(content)
	if _, title, isProblem := strings.Cut(body, `"title":"`); isProblem {
		body, _, _ = strings.Cut(title, `"`)
	}
	fmt.Println(strings.TrimSpace(line + " " + body))
}

// showKey is a handler that shows the key it runs under.
func showKey(c fiber.Ctx) error {
	lease, _ := fiberlock.Lease(c)
	return c.SendString(lease.Key())
}

// pay is a handler that succeeds.
func pay(c fiber.Ctx) error { return c.Status(http.StatusCreated).Send(nil) }

// The key functions and options are those of package ginlock, which has an example for each.
func Example() {
	app := fiber.New()
	app.Post("/orders/:order/pay", fiberlock.ByParam("order", fiberlock.WithLocker(locks)), pay)
	release := hold("order:42") // another request for the same order, on any instance
	send(app, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	send(app, httptest.NewRequest(http.MethodPost, "/orders/43/pay", nil))
	release()
	send(app, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output:
	// 409 Retry-After 1: The resource is busy
	// 201
	// 201
}

func ExampleBy() {
	byTenant := func(c fiber.Ctx) (string, error) {
		return "tenant:" + c.Get("X-Tenant"), nil
	}
	app := fiber.New()
	app.Post("/import", fiberlock.By(byTenant, fiberlock.WithLocker(locks)), showKey)
	r1 := httptest.NewRequest(http.MethodPost, "/import", nil)
	r1.Header.Set("X-Tenant", "acme")
	send(app, r1)
	// Output: 200 tenant:acme
}

func ExampleWithDetached() {
	shutdown, stop := context.WithCancel(context.Background())
	defer stop()

	app := fiber.New()
	app.Use(func(c fiber.Ctx) error {
		c.SetContext(shutdown)
		return c.Next()
	})
	app.Post("/orders/:order/pay", fiberlock.ByParam("order", fiberlock.WithLocker(locks), fiberlock.WithDetached()), func(c fiber.Ctx) error {
		stop()
		return c.SendString(fmt.Sprint("paid, ", c.Context().Err()))
	})
	send(app, httptest.NewRequest(http.MethodPost, "/orders/1004/pay", nil))
	// Output: 200 paid, <nil>
}

// A declined card is final, so it starts the cooldown too.
func ExampleWithSuccess() {
	app := fiber.New()
	app.Post("/orders/:order/pay", fiberlock.ByParam("order", fiberlock.WithLocker(locks), fiberlock.WithCooldown(time.Minute),
		fiberlock.WithSuccess(func(c fiber.Ctx, err error) bool {
			return errors.Is(err, fiber.ErrPaymentRequired) || (err == nil && c.Response().StatusCode() == http.StatusCreated)
		})), func(fiber.Ctx) error { return fiber.ErrPaymentRequired })
	send(app, httptest.NewRequest(http.MethodPost, "/orders/1002/pay", nil))
	send(app, httptest.NewRequest(http.MethodPost, "/orders/1002/pay", nil))
	// Output:
	// 402 Payment Required
	// 409 Retry-After 60: The request was completed
}

func ExampleWithErrorHandler() {
	app := fiber.New()
	app.Post("/orders/:order/pay", fiberlock.ByParam("order", fiberlock.WithLocker(locks),
		fiberlock.WithErrorHandler(func(_ fiber.Ctx, err error) error {
			var refusal *httplock.Refusal
			if errors.As(err, &refusal) {
				return fiber.NewError(refusal.Status, "please come back later") // for the app's ErrorHandler
			}
			return err
		})), pay)
	defer hold("order:42")()
	send(app, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 409 please come back later
}

func ExampleLease() {
	app := fiber.New()
	app.Post("/orders/:order/pay", fiberlock.ByParam("order", fiberlock.WithLocker(locks)), func(c fiber.Ctx) error {
		if lease, ok := fiberlock.Lease(c); ok {
			// Call sqllock.Fence(ctx, tx, lease) before the transaction's first read.
			return c.SendString(fmt.Sprintf("%s, fenced: %v", lease.Key(), lease.Fence() > 0))
		}
		return fiber.ErrInternalServerError
	})
	send(app, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 200 order:42, fenced: true
}
