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

// send prints the status of the response to r, its advice on retries, and its body or problem title.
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
	if retry := response.Header.Get("X-Should-Retry"); retry != "" {
		body = strings.TrimSpace(body) + " (X-Should-Retry: " + retry + ")"
	}
	fmt.Println(strings.TrimSpace(line + " " + body))
}

// newOrder returns a request that creates an order, with the client's idempotency key.
func newOrder(key, body string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, "/orders", strings.NewReader(body))
	r.Header.Set("Idempotency-Key", key)
	return r
}

// user stands for a key function that returns the user that your authentication has verified.
var user = fiberlock.Named("user", func(fiber.Ctx) (string, error) { return "ada", nil })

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
	// Named escapes the value, and rejects an empty one.
	byTenant := fiberlock.Named("tenant", func(c fiber.Ctx) (string, error) {
		return c.Get("X-Tenant"), nil // as set by your gateway, not by the client
	})
	app := fiber.New()
	app.Post("/import", fiberlock.By(byTenant, fiberlock.WithLocker(locks)), showKey)
	r1 := httptest.NewRequest(http.MethodPost, "/import", nil)
	r1.Header.Set("X-Tenant", "acme")
	send(app, r1)
	// Output: 200 tenant:acme
}

// Give such a handler a deadline, because a hung one keeps its key.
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

// The retry of a declined payment gets the decline again, and a new key pays. Pass the option to
// Idempotency, and use only one Idempotency on a route. Under a cooldown, the option would report the
// unpaid order as completed.
func ExampleWithSuccess() {
	attempts, hasFunds := 0, false
	buy := func(c fiber.Ctx) error {
		attempts++
		if !hasFunds {
			return c.Status(http.StatusPaymentRequired).SendString(fmt.Sprintf("attempt %d: declined", attempts))
		}
		return c.SendString(fmt.Sprintf("attempt %d: paid", attempts))
	}

	isFinal := func(c fiber.Ctx, err error) bool {
		if err != nil {
			return false // after a timeout its response is not stored, so a retry would get "completed"
		}
		status := c.Response().StatusCode()
		return status/100 == 2 || status == http.StatusSeeOther || status == http.StatusPaymentRequired
	}
	app := fiber.New()
	app.Use(fiberlock.Idempotency(user, 24*time.Hour, fiberlock.WithLocker(locks), fiberlock.WithSuccess(isFinal)))
	app.Post("/orders", buy)

	send(app, newOrder("9b01", "2 lamps"))
	hasFunds = true
	send(app, newOrder("9b01", "2 lamps")) // a retry, which does not try the card again
	send(app, newOrder("9b02", "2 lamps")) // a new submission
	send(app, newOrder("9b02", "2 lamps")) // its retry
	// Output:
	// 402 attempt 1: declined
	// 402 attempt 1: declined
	// 200 attempt 2: paid
	// 200 attempt 2: paid
}

// A client retries after "busy", but must not after "completed", so the response tells them apart.
// Give a detached handler a deadline, because a hung one keeps its key.
func ExampleWithErrorHandler() {
	reject := func(c fiber.Ctx, err error) error {
		var refusal *httplock.Refusal
		if !errors.As(err, &refusal) {
			return err
		}
		advice := http.Header{}
		refusal.Advise(advice) // tells the client whether and when to retry
		for name := range advice {
			c.Set(name, advice.Get(name))
		}

		text := refusal.Title
		switch refusal.Type {
		case httplock.TypeBusy:
			text = "this order is being paid"
		case httplock.TypeCompleted:
			text = "this order has been paid"
		}
		return fiber.NewError(refusal.Status, text) // for the app's ErrorHandler
	}
	lock := fiberlock.ByParam("order", fiberlock.WithLocker(locks), fiberlock.WithErrorHandler(reject),
		fiberlock.WithCooldown(time.Minute), fiberlock.WithDetached())
	app := fiber.New()
	app.Post("/orders/:order/pay", lock, pay)

	release := hold("order:1002")
	send(app, httptest.NewRequest(http.MethodPost, "/orders/1002/pay", nil))
	release()
	send(app, httptest.NewRequest(http.MethodPost, "/orders/1002/pay", nil))
	send(app, httptest.NewRequest(http.MethodPost, "/orders/1002/pay", nil))
	// Output:
	// 409 Retry-After 1: this order is being paid
	// 201
	// 409 Retry-After 60: this order has been paid (X-Should-Retry: false)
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
