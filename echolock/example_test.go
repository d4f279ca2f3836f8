package echolock_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/echolock"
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
	fmt.Println(strings.TrimSpace(line + " " + body))
}

// showKey is a handler that shows the key it runs under.
func showKey(c echo.Context) error {
	lease, _ := echolock.Lease(c)
	return c.String(http.StatusOK, lease.Key())
}

// pay is a handler that succeeds.
func pay(c echo.Context) error { return c.NoContent(http.StatusCreated) }

// The key functions and options are those of package ginlock, which has an example for each.
func Example() {
	e := echo.New()
	e.POST("/orders/:order/pay", pay, echolock.ByParam("order", echolock.WithLocker(locks)))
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
	byTenant := func(c echo.Context) (string, error) {
		return "tenant:" + c.Request().Header.Get("X-Tenant"), nil
	}
	e := echo.New()
	e.POST("/import", showKey, echolock.By(byTenant, echolock.WithLocker(locks)))
	r1 := httptest.NewRequest(http.MethodPost, "/import", nil)
	r1.Header.Set("X-Tenant", "acme")
	send(e, r1)
	// Output: 200 tenant:acme
}

func ExampleWithSuccess() {
	e := echo.New()
	e.POST("/orders/:order/pay", pay, echolock.ByParam("order", echolock.WithLocker(locks), echolock.WithCooldown(time.Minute),
		echolock.WithSuccess(func(c echo.Context, err error) bool {
			status := c.Response().Status
			return err == nil && (status == http.StatusCreated || status == http.StatusUnprocessableEntity) // refused for good
		})))
	send(e, httptest.NewRequest(http.MethodPost, "/orders/1002/pay", nil))
	send(e, httptest.NewRequest(http.MethodPost, "/orders/1002/pay", nil))
	// Output:
	// 201
	// 409 Retry-After 60: The request was completed
}

func ExampleWithErrorHandler() {
	e := echo.New()
	e.POST("/orders/:order/pay", pay, echolock.ByParam("order", echolock.WithLocker(locks),
		echolock.WithErrorHandler(func(c echo.Context, err error) error {
			var refusal *httplock.Refusal
			if errors.As(err, &refusal) {
				refusal.Advise(c.Response().Header())
				return c.String(refusal.Status, "please come back later")
			}
			return err
		})))
	defer hold("order:42")()
	send(e, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 409 Retry-After 1: please come back later
}

func ExampleLease() {
	e := echo.New()
	e.POST("/orders/:order/pay", func(c echo.Context) error {
		lease, ok := echolock.Lease(c)
		if !ok {
			return echo.ErrInternalServerError
		}
		// Call sqllock.Fence(ctx, tx, lease) before the transaction's first read.
		return c.String(http.StatusOK, fmt.Sprintf("%s, fenced: %v", lease.Key(), lease.Fence() > 0))
	}, echolock.ByParam("order", echolock.WithLocker(locks)))
	send(e, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 200 order:42, fenced: true
}
