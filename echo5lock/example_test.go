package echo5lock_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/echo5lock"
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
func send(service http.Handler, r *http.Request) {
	w := httptest.NewRecorder()
	service.ServeHTTP(w, r)

	line := fmt.Sprint(w.Code)
	if after := w.Header().Get("Retry-After"); after != "" {
		line += " Retry-After " + after + ":"
	}
	body := w.Body.String()
	if _, title, isProblem := strings.Cut(body, `"title":"`); isProblem {
		body, _, _ = strings.Cut(title, `"`)
	}
	if retry := w.Header().Get("X-Should-Retry"); retry != "" {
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
var user = echo5lock.Named("user", func(*echo.Context) (string, error) { return "ada", nil })

// showKey is a handler that shows the key it runs under.
func showKey(c *echo.Context) error {
	lease, _ := echo5lock.Lease(c)
	return c.String(http.StatusOK, lease.Key())
}

// pay is a handler that succeeds.
func pay(c *echo.Context) error { return c.NoContent(http.StatusCreated) }

// The key functions and options are those of package ginlock, which has an example for each.
func Example() {
	e := echo.New()
	e.POST("/orders/:order/pay", pay, echo5lock.ByParam("order", echo5lock.WithLocker(locks)))
	release := hold("order:42") // another request for the same order, on any instance
	send(e, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	send(e, httptest.NewRequest(http.MethodPost, "/orders/43/pay", nil))
	release()
	send(e, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output:
	// 409 Retry-After 1: The resource is busy
	// 201
	// 201
}

func ExampleBy() {
	// Named escapes the value, and rejects an empty one.
	byTenant := echo5lock.Named("tenant", func(c *echo.Context) (string, error) {
		return c.Request().Header.Get("X-Tenant"), nil // as set by your gateway, not by the client
	})
	e := echo.New()
	e.POST("/import", showKey, echo5lock.By(byTenant, echo5lock.WithLocker(locks)))
	r1 := httptest.NewRequest(http.MethodPost, "/import", nil)
	r1.Header.Set("X-Tenant", "acme")
	send(e, r1)
	// Output: 200 tenant:acme
}

// The retry of a declined payment gets the decline again, and a new key pays. Pass the option to
// Idempotency, and use only one Idempotency on a route. Under a cooldown, the option would report the
// unpaid order as completed.
func ExampleWithSuccess() {
	attempts, hasFunds := 0, false
	buy := func(c *echo.Context) error {
		attempts++
		if !hasFunds {
			return echo.NewHTTPError(http.StatusPaymentRequired, fmt.Sprintf("attempt %d: declined", attempts))
		}
		return c.String(http.StatusOK, fmt.Sprintf("attempt %d: paid", attempts))
	}

	isFinal := func(c *echo.Context, err error) bool {
		// Behind Gzip, echo v5 can report 200 for a response with a short or empty body, so a handler
		// must return its failures as errors.
		response, status := echo.ResolveResponseStatus(c.Response(), err)
		isWritten := response != nil && response.Committed
		if err != nil && !isWritten {
			var httpError *echo.HTTPError
			return errors.As(err, &httpError) && httpError.Code == http.StatusPaymentRequired
		}

		// A 402 that was written before an error may not be stored. Its retry would get "completed".
		isDecline := status == http.StatusPaymentRequired && err == nil
		return status/100 == 2 || status == http.StatusSeeOther || isDecline
	}
	e := echo.New()
	e.Use(echo5lock.Idempotency(user, 24*time.Hour, echo5lock.WithLocker(locks), echo5lock.WithSuccess(isFinal)))
	e.POST("/orders", buy)

	send(e, newOrder("9b01", "2 lamps"))
	hasFunds = true
	send(e, newOrder("9b01", "2 lamps")) // a retry, which does not try the card again
	send(e, newOrder("9b02", "2 lamps")) // a new submission
	send(e, newOrder("9b02", "2 lamps")) // its retry
	// Output:
	// 402 {"message":"attempt 1: declined"}
	// 402 {"message":"attempt 1: declined"}
	// 200 attempt 2: paid
	// 200 attempt 2: paid
}

// A client retries after "busy", but must not after "completed", so the response tells them apart.
// Give a detached handler a deadline, because a hung one keeps its key.
func ExampleWithErrorHandler() {
	reject := func(c *echo.Context, err error) error {
		var refusal *httplock.Refusal
		if !errors.As(err, &refusal) {
			return err
		}
		refusal.Advise(c.Response().Header()) // tells the client whether and when to retry

		text := refusal.Title
		switch refusal.Type {
		case httplock.TypeBusy:
			text = "this order is being paid"
		case httplock.TypeCompleted:
			text = "this order has been paid"
		}
		return c.String(refusal.Status, text)
	}
	lock := echo5lock.ByParam("order", echo5lock.WithLocker(locks), echo5lock.WithErrorHandler(reject),
		echo5lock.WithCooldown(time.Minute), echo5lock.WithDetached())
	e := echo.New()
	e.POST("/orders/:order/pay", pay, lock)

	release := hold("order:1002")
	send(e, httptest.NewRequest(http.MethodPost, "/orders/1002/pay", nil))
	release()
	send(e, httptest.NewRequest(http.MethodPost, "/orders/1002/pay", nil))
	send(e, httptest.NewRequest(http.MethodPost, "/orders/1002/pay", nil))
	// Output:
	// 409 Retry-After 1: this order is being paid
	// 201
	// 409 Retry-After 60: this order has been paid (X-Should-Retry: false)
}

func ExampleLease() {
	e := echo.New()
	e.POST("/orders/:order/pay", func(c *echo.Context) error {
		lease, ok := echo5lock.Lease(c)
		if !ok {
			return echo.ErrInternalServerError
		}
		// Call sqllock.Fence(ctx, tx, lease) before the transaction's first read.
		return c.String(http.StatusOK, fmt.Sprintf("%s, fenced: %v", lease.Key(), lease.Fence() > 0))
	}, echo5lock.ByParam("order", echo5lock.WithLocker(locks)))
	send(e, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 200 order:42, fenced: true
}
