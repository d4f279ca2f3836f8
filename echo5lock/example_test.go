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

// newOrder returns a request that creates an order, with the client's idempotency key.
func newOrder(key, body string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, "/orders", strings.NewReader(body))
	r.Header.Set("Idempotency-Key", key)
	return r
}

// showKey is a handler that shows the key it runs under.
func showKey(c *echo.Context) error {
	lease, _ := echo5lock.Lease(c)
	return c.String(http.StatusOK, lease.Key())
}

// pay is a handler that succeeds.
func pay(c *echo.Context) error { return c.NoContent(http.StatusCreated) }

func ExampleByParam() {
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
	byTenant := func(c *echo.Context) (string, error) {
		return "tenant:" + c.Request().Header.Get("X-Tenant"), nil
	}
	e := echo.New()
	e.POST("/import", showKey, echo5lock.By(byTenant, echo5lock.WithLocker(locks)))
	r1 := httptest.NewRequest(http.MethodPost, "/import", nil)
	r1.Header.Set("X-Tenant", "acme")
	send(e, r1)
	// Output: 200 tenant:acme
}

func ExampleParam() {
	e := echo.New()
	e.POST("/orders/:order/pay", showKey, echo5lock.By(echo5lock.Param("order"), echo5lock.WithLocker(locks)))
	send(e, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	send(e, httptest.NewRequest(http.MethodPost, "/orders/4%32/pay", nil))
	// Output:
	// 200 order:42
	// 200 order:42
}

func ExampleQuery() {
	e := echo.New()
	e.POST("/pay", showKey, echo5lock.By(echo5lock.Query("order"), echo5lock.WithLocker(locks)))
	send(e, httptest.NewRequest(http.MethodPost, "/pay?order=42", nil))
	send(e, httptest.NewRequest(http.MethodPost, "/pay?order=42&order=43", nil))
	send(e, httptest.NewRequest(http.MethodPost, "/pay", nil))
	// Output:
	// 200 order:42
	// 400 The request has no usable key
	// 400 The request has no usable key
}

func ExampleHeader() {
	e := echo.New()
	e.POST("/pay", showKey, echo5lock.By(echo5lock.Header("Idempotency-Key"), echo5lock.WithLocker(locks)))
	request := httptest.NewRequest(http.MethodPost, "/pay", nil)
	request.Header.Set("Idempotency-Key", "7f1c")
	send(e, request)
	// Output: 200 Idempotency-Key:7f1c
}

func ExampleCookie() {
	e := echo.New()
	e.POST("/pay", showKey, echo5lock.By(echo5lock.Cookie("session"), echo5lock.WithLocker(locks)))
	request := httptest.NewRequest(http.MethodPost, "/pay", nil)
	request.AddCookie(&http.Cookie{Name: "session", Value: "s1"})
	send(e, request)
	// Output: 200 session:s1
}

func ExampleForm() {
	e := echo.New()
	e.POST("/pay", showKey, echo5lock.By(echo5lock.Form("order"), echo5lock.WithLocker(locks)))
	for _, target := range []string{"/pay", "/pay?order=43"} { // two different orders are ambiguous
		request := httptest.NewRequest(http.MethodPost, target, strings.NewReader("order=42&amount=10"))
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		send(e, request)
	}
	// Output:
	// 200 order:42
	// 400 The request has no usable key
}

func ExampleJSON() {
	e := echo.New()
	e.POST("/pay", showKey, echo5lock.By(echo5lock.JSON("order.id"), echo5lock.WithLocker(locks)))
	send(e, httptest.NewRequest(http.MethodPost, "/pay", strings.NewReader(`{"order":{"id":42},"amount":10}`)))
	send(e, httptest.NewRequest(http.MethodPost, "/pay", strings.NewReader(`{"order":{"id":42,"ID":43}}`)))
	// Output:
	// 200 order.id:42
	// 400 The request has no usable key
}

func ExampleBodyHash() {
	e := echo.New()
	e.POST("/events", showKey, echo5lock.By(echo5lock.BodyHash(), echo5lock.WithLocker(locks)))
	send(e, httptest.NewRequest(http.MethodPost, "/events", strings.NewReader("abc")))
	// Output: 200 body:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad
}

func ExampleNamed() {
	e := echo.New()
	e.POST("/orders/:id", showKey, echo5lock.By(echo5lock.Named("order", echo5lock.Param("id")), echo5lock.WithLocker(locks)))
	e.POST("/users/:id", showKey, echo5lock.By(echo5lock.Named("user", echo5lock.Param("id")), echo5lock.WithLocker(locks)))
	send(e, httptest.NewRequest(http.MethodPost, "/orders/7", nil))
	send(e, httptest.NewRequest(http.MethodPost, "/users/7", nil))
	// Output:
	// 200 order:7
	// 200 user:7
}

func ExampleJoin() {
	e := echo.New()
	key := echo5lock.Named("seat", echo5lock.Join(echo5lock.Param("flight"), echo5lock.Query("seat")))
	e.POST("/flights/:flight/book", showKey, echo5lock.By(key, echo5lock.WithLocker(locks)))
	send(e, httptest.NewRequest(http.MethodPost, "/flights/LH1/book?seat=4A", nil))
	// Output: 200 seat:flight\:LH1:seat\:4A
}

// Without it, the locker of core.SetDefault is used.
func ExampleWithLocker() {
	e := echo.New()
	e.POST("/orders/:order/pay", pay, echo5lock.ByParam("order", echo5lock.WithLocker(locks)))
	send(e, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 201
}

// Later requests wait instead of being rejected.
func ExampleWithAcquire() {
	e := echo.New()
	e.POST("/orders/:order/pay", pay, echo5lock.ByParam("order", echo5lock.WithLocker(locks),
		echo5lock.WithAcquire(core.WithWait(5*time.Second))))
	time.AfterFunc(10*time.Millisecond, hold("order:42")) // the holder finishes soon
	send(e, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 201
}

// A duplicate of a request that has just succeeded is rejected.
func ExampleWithCooldown() {
	e := echo.New()
	e.POST("/orders/:order/pay", pay, echo5lock.ByParam("order", echo5lock.WithLocker(locks), echo5lock.WithCooldown(time.Minute)))
	send(e, httptest.NewRequest(http.MethodPost, "/orders/1001/pay", nil))
	send(e, httptest.NewRequest(http.MethodPost, "/orders/1001/pay", nil))
	// Output:
	// 201
	// 409 Retry-After 60: The request was completed
}

func ExampleWithReplay() {
	orders := 0
	create := func(c *echo.Context) error {
		orders++
		return c.String(http.StatusCreated, fmt.Sprint("order ", orders))
	}
	user := func(*echo.Context) (string, error) { return "ada", nil } // the logged-in user
	e := echo.New()
	e.POST("/orders", create, echo5lock.By(echo5lock.Join(user, echo5lock.Header("Idempotency-Key")), echo5lock.WithLocker(locks), echo5lock.WithReplay(24*time.Hour)))
	send(e, newOrder("8e03", "2 lamps"))
	send(e, newOrder("8e03", "2 lamps")) // a retry after a lost response
	send(e, newOrder("8e03", "3 lamps"))
	// Output:
	// 201 order 1
	// 201 order 1
	// 422 The key belongs to another request
}

func ExampleWithMaxReplay() {
	create := func(c *echo.Context) error { return c.String(http.StatusCreated, "a secret") }
	e := echo.New()
	e.POST("/orders", create, echo5lock.By(echo5lock.Header("Idempotency-Key"), echo5lock.WithLocker(locks), echo5lock.WithReplay(24*time.Hour), echo5lock.WithMaxReplay(0)))
	send(e, newOrder("8e04", ""))
	send(e, newOrder("8e04", "")) // it does not run again, but its response was not stored
	// Output:
	// 201 a secret
	// 409 The request was completed
}

func ExampleWithDetached() {
	pay := func(c *echo.Context) error {
		ctx := c.Request().Context()
		ctx.Value(client{}).(context.CancelFunc)() // the client hangs up
		return c.String(http.StatusOK, fmt.Sprint("paid, ", ctx.Err()))
	}
	e := echo.New()
	e.POST("/orders/:order/pay", pay, echo5lock.ByParam("order", echo5lock.WithLocker(locks), echo5lock.WithDetached()))
	ctx, hangUp := context.WithCancel(context.Background())
	defer hangUp()
	send(e, httptest.NewRequest(http.MethodPost, "/orders/1004/pay", nil).WithContext(context.WithValue(ctx, client{}, hangUp)))
	// Output: 200 paid, <nil>
}

type client struct{}

func ExampleWithSuccess() {
	e := echo.New()
	e.POST("/orders/:order/pay", pay, echo5lock.ByParam("order", echo5lock.WithLocker(locks), echo5lock.WithCooldown(time.Minute),
		echo5lock.WithSuccess(func(c *echo.Context, err error) bool {
			_, status := echo.ResolveResponseStatus(c.Response(), err)
			return err == nil && (status == http.StatusCreated || status == http.StatusUnprocessableEntity) // refused for good
		})))
	send(e, httptest.NewRequest(http.MethodPost, "/orders/1002/pay", nil))
	send(e, httptest.NewRequest(http.MethodPost, "/orders/1002/pay", nil))
	// Output:
	// 201
	// 409 Retry-After 60: The request was completed
}

func ExampleWithRetryAfter() {
	e := echo.New()
	e.POST("/orders/:order/pay", pay, echo5lock.ByParam("order", echo5lock.WithLocker(locks), echo5lock.WithRetryAfter(5*time.Second)))
	defer hold("order:42")()
	send(e, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 409 Retry-After 5: The resource is busy
}

func ExampleWithPerRoute() {
	e := echo.New()
	e.POST("/orders/:order/pay", showKey, echo5lock.ByParam("order", echo5lock.WithLocker(locks), echo5lock.WithPerRoute()))
	send(e, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 200 POST /orders/:order/pay order:42
}

func ExampleWithMaxBody() {
	e := echo.New()
	e.POST("/pay", showKey, echo5lock.By(echo5lock.JSON("id"), echo5lock.WithLocker(locks), echo5lock.WithMaxBody(16)))
	send(e, httptest.NewRequest(http.MethodPost, "/pay", strings.NewReader(`{"id":42}`)))
	send(e, httptest.NewRequest(http.MethodPost, "/pay", strings.NewReader(`{"note":"too long","id":42}`)))
	// Output:
	// 200 id:42
	// 413 The body is too large
}

func ExampleWithSkipper() {
	e := echo.New()
	e.POST("/orders/:order/pay", pay, echo5lock.ByParam("order", echo5lock.WithLocker(locks),
		echo5lock.WithSkipper(func(c *echo.Context) bool { return c.QueryParams().Has("dry-run") })))
	defer hold("order:42")()
	send(e, httptest.NewRequest(http.MethodPost, "/orders/42/pay?dry-run", nil))
	send(e, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output:
	// 201
	// 409 Retry-After 1: The resource is busy
}

// Payments are refused while the fallback can lock in this process only.
func ExampleWithAllowDegraded() {
	e := echo.New()
	e.POST("/orders/:order/pay", pay, echo5lock.ByParam("order", echo5lock.WithLocker(locks), echo5lock.WithAllowDegraded(false)))
	send(e, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 201
}

func ExampleWithErrorHandler() {
	e := echo.New()
	e.POST("/orders/:order/pay", pay, echo5lock.ByParam("order", echo5lock.WithLocker(locks),
		echo5lock.WithErrorHandler(func(c *echo.Context, err error) error {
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
