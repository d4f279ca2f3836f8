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

// locks stands in for locks on Redis, which core.New(core.Redis(rdb)) returns.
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

// newOrder returns a request that creates an order, with the client's idempotency key.
func newOrder(key, body string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, "/orders", strings.NewReader(body))
	r.Header.Set("Idempotency-Key", key)
	return r
}

// showKey is a handler that shows the key it runs under.
func showKey(c fiber.Ctx) error {
	lease, _ := fiberlock.Lease(c)
	return c.SendString(lease.Key())
}

// pay is a handler that succeeds.
func pay(c fiber.Ctx) error { return c.Status(http.StatusCreated).Send(nil) }

func ExampleByParam() {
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

func ExampleParam() {
	app := fiber.New()
	app.Post("/orders/:order/pay", fiberlock.By(fiberlock.Param("order"), fiberlock.WithLocker(locks)), showKey)
	send(app, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	send(app, httptest.NewRequest(http.MethodPost, "/orders/4%32/pay", nil))
	// Output:
	// 200 order:42
	// 200 order:42
}

func ExampleQuery() {
	app := fiber.New()
	app.Post("/pay", fiberlock.By(fiberlock.Query("order"), fiberlock.WithLocker(locks)), showKey)
	send(app, httptest.NewRequest(http.MethodPost, "/pay?order=42", nil))
	send(app, httptest.NewRequest(http.MethodPost, "/pay?order=42&order=43", nil))
	send(app, httptest.NewRequest(http.MethodPost, "/pay", nil))
	// Output:
	// 200 order:42
	// 400 The request has no usable key
	// 400 The request has no usable key
}

func ExampleHeader() {
	app := fiber.New()
	app.Post("/pay", fiberlock.By(fiberlock.Header("Idempotency-Key"), fiberlock.WithLocker(locks)), showKey)
	request := httptest.NewRequest(http.MethodPost, "/pay", nil)
	request.Header.Set("Idempotency-Key", "7f1c")
	send(app, request)
	// Output: 200 Idempotency-Key:7f1c
}

func ExampleCookie() {
	app := fiber.New()
	app.Post("/pay", fiberlock.By(fiberlock.Cookie("session"), fiberlock.WithLocker(locks)), showKey)
	request := httptest.NewRequest(http.MethodPost, "/pay", nil)
	request.AddCookie(&http.Cookie{Name: "session", Value: "s1"})
	send(app, request)
	// Output: 200 session:s1
}

func ExampleForm() {
	app := fiber.New()
	app.Post("/pay", fiberlock.By(fiberlock.Form("order"), fiberlock.WithLocker(locks)), showKey)
	for _, target := range []string{"/pay", "/pay?order=43"} { // two different orders are ambiguous
		request := httptest.NewRequest(http.MethodPost, target, strings.NewReader("order=42&amount=10"))
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		send(app, request)
	}
	// Output:
	// 200 order:42
	// 400 The request has no usable key
}

func ExampleJSON() {
	app := fiber.New()
	app.Post("/pay", fiberlock.By(fiberlock.JSON("order.id"), fiberlock.WithLocker(locks)), showKey)
	send(app, httptest.NewRequest(http.MethodPost, "/pay", strings.NewReader(`{"order":{"id":42},"amount":10}`)))
	send(app, httptest.NewRequest(http.MethodPost, "/pay", strings.NewReader(`{"order":{"id":42,"ID":43}}`)))
	// Output:
	// 200 order.id:42
	// 400 The request has no usable key
}

func ExampleBodyHash() {
	app := fiber.New()
	app.Post("/events", fiberlock.By(fiberlock.BodyHash(), fiberlock.WithLocker(locks)), showKey)
	send(app, httptest.NewRequest(http.MethodPost, "/events", strings.NewReader("abc")))
	// Output: 200 body:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad
}

func ExampleNamed() {
	app := fiber.New()
	app.Post("/orders/:id", fiberlock.By(fiberlock.Named("order", fiberlock.Param("id")), fiberlock.WithLocker(locks)), showKey)
	app.Post("/users/:id", fiberlock.By(fiberlock.Named("user", fiberlock.Param("id")), fiberlock.WithLocker(locks)), showKey)
	send(app, httptest.NewRequest(http.MethodPost, "/orders/7", nil))
	send(app, httptest.NewRequest(http.MethodPost, "/users/7", nil))
	// Output:
	// 200 order:7
	// 200 user:7
}

func ExampleJoin() {
	app := fiber.New()
	key := fiberlock.Named("seat", fiberlock.Join(fiberlock.Param("flight"), fiberlock.Query("seat")))
	app.Post("/flights/:flight/book", fiberlock.By(key, fiberlock.WithLocker(locks)), showKey)
	send(app, httptest.NewRequest(http.MethodPost, "/flights/LH1/book?seat=4A", nil))
	// Output: 200 seat:flight\:LH1:seat\:4A
}

// Without it, the locker of core.SetDefault is used.
func ExampleWithLocker() {
	app := fiber.New()
	app.Post("/orders/:order/pay", fiberlock.ByParam("order", fiberlock.WithLocker(locks)), pay)
	send(app, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 201
}

// Later requests wait instead of being rejected.
func ExampleWithAcquire() {
	app := fiber.New()
	app.Post("/orders/:order/pay", fiberlock.ByParam("order", fiberlock.WithLocker(locks),
		fiberlock.WithAcquire(core.WithWait(5*time.Second))), pay)
	time.AfterFunc(10*time.Millisecond, hold("order:42")) // the holder finishes soon
	send(app, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 201
}

// A duplicate of a request that has just succeeded is rejected.
func ExampleWithCooldown() {
	app := fiber.New()
	app.Post("/orders/:order/pay", fiberlock.ByParam("order", fiberlock.WithLocker(locks), fiberlock.WithCooldown(time.Minute)), pay)
	send(app, httptest.NewRequest(http.MethodPost, "/orders/1001/pay", nil))
	send(app, httptest.NewRequest(http.MethodPost, "/orders/1001/pay", nil))
	// Output:
	// 201
	// 409 Retry-After 60: The request was completed
}

func ExampleWithReplay() {
	orders := 0
	create := func(c fiber.Ctx) error {
		orders++
		return c.Status(http.StatusCreated).SendString(fmt.Sprint("order ", orders))
	}
	user := func(fiber.Ctx) (string, error) { return "ada", nil } // the logged-in user
	app := fiber.New()
	app.Post("/orders", fiberlock.By(fiberlock.Join(user, fiberlock.Header("Idempotency-Key")), fiberlock.WithLocker(locks), fiberlock.WithReplay(24*time.Hour)), create)
	send(app, newOrder("8e03", "2 lamps"))
	send(app, newOrder("8e03", "2 lamps")) // a retry after a lost response
	send(app, newOrder("8e03", "3 lamps"))
	// Output:
	// 201 order 1
	// 201 order 1
	// 422 The key belongs to another request
}

func ExampleWithMaxReplay() {
	create := func(c fiber.Ctx) error { return c.Status(http.StatusCreated).SendString("a secret") }
	app := fiber.New()
	app.Post("/orders", fiberlock.By(fiberlock.Header("Idempotency-Key"), fiberlock.WithLocker(locks), fiberlock.WithReplay(24*time.Hour), fiberlock.WithMaxReplay(0)), create)
	send(app, newOrder("8e04", ""))
	send(app, newOrder("8e04", "")) // it does not run again, but its response was not stored
	// Output:
	// 201 a secret
	// 409 The request was completed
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
			return errors.Is(err, fiber.ErrPaymentRequired) || err == nil && c.Response().StatusCode() == http.StatusCreated
		})), func(fiber.Ctx) error { return fiber.ErrPaymentRequired })
	send(app, httptest.NewRequest(http.MethodPost, "/orders/1002/pay", nil))
	send(app, httptest.NewRequest(http.MethodPost, "/orders/1002/pay", nil))
	// Output:
	// 402 Payment Required
	// 409 Retry-After 60: The request was completed
}

func ExampleWithRetryAfter() {
	app := fiber.New()
	app.Post("/orders/:order/pay", fiberlock.ByParam("order", fiberlock.WithLocker(locks), fiberlock.WithRetryAfter(5*time.Second)), pay)
	defer hold("order:42")()
	send(app, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 409 Retry-After 5: The resource is busy
}

func ExampleWithPerRoute() {
	app := fiber.New()
	app.Post("/orders/:order/pay", fiberlock.ByParam("order", fiberlock.WithLocker(locks), fiberlock.WithPerRoute()), showKey)
	send(app, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 200 POST /orders/:order/pay order:42
}

func ExampleWithMaxBody() {
	app := fiber.New()
	app.Post("/pay", fiberlock.By(fiberlock.JSON("id"), fiberlock.WithLocker(locks), fiberlock.WithMaxBody(16)), showKey)
	send(app, httptest.NewRequest(http.MethodPost, "/pay", strings.NewReader(`{"id":42}`)))
	send(app, httptest.NewRequest(http.MethodPost, "/pay", strings.NewReader(`{"note":"too long","id":42}`)))
	// Output:
	// 200 id:42
	// 413 The body is too large
}

func ExampleWithSkipper() {
	app := fiber.New()
	app.Post("/orders/:order/pay", fiberlock.ByParam("order", fiberlock.WithLocker(locks),
		fiberlock.WithSkipper(func(c fiber.Ctx) bool { return c.Query("dry-run") != "" })), pay)
	defer hold("order:42")()
	send(app, httptest.NewRequest(http.MethodPost, "/orders/42/pay?dry-run=1", nil))
	send(app, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output:
	// 201
	// 409 Retry-After 1: The resource is busy
}

// Payments are refused while the fallback can lock in this process only.
func ExampleWithAllowDegraded() {
	app := fiber.New()
	app.Post("/orders/:order/pay", fiberlock.ByParam("order", fiberlock.WithLocker(locks), fiberlock.WithAllowDegraded(false)), pay)
	send(app, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 201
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
