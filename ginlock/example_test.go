package ginlock_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/ginlock"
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
var user = ginlock.Named("user", func(*gin.Context) (string, error) { return "ada", nil })

// showKey is a handler that shows the key it runs under.
func showKey(c *gin.Context) {
	lease, _ := ginlock.Lease(c)
	c.String(http.StatusOK, lease.Key())
}

// pay is a handler that succeeds.
func pay(c *gin.Context) { c.Status(http.StatusCreated) }

func ExampleByParam() {
	r := gin.New()
	r.POST("/orders/:order/pay", ginlock.ByParam("order", ginlock.WithLocker(locks)), pay)
	release := hold("order:42") // another request for the same order, on any instance
	send(r, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	send(r, httptest.NewRequest(http.MethodPost, "/orders/43/pay", nil))
	release()
	send(r, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output:
	// 409 Retry-After 1: The resource is busy
	// 201
	// 201
}

func ExampleBy() {
	// Named escapes the value, and rejects an empty one.
	byTenant := ginlock.Named("tenant", func(c *gin.Context) (string, error) {
		return c.GetHeader("X-Tenant"), nil // as set by your gateway, not by the client
	})
	r := gin.New()
	r.POST("/import", ginlock.By(byTenant, ginlock.WithLocker(locks)), showKey)
	r1 := httptest.NewRequest(http.MethodPost, "/import", nil)
	r1.Header.Set("X-Tenant", "acme")
	send(r, r1)
	// Output: 200 tenant:acme
}

func ExampleParam() {
	r := gin.New()
	r.POST("/orders/:order/pay", ginlock.By(ginlock.Param("order"), ginlock.WithLocker(locks)), showKey)
	send(r, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	send(r, httptest.NewRequest(http.MethodPost, "/orders/4%32/pay", nil))
	// Output:
	// 200 order:42
	// 200 order:42
}

func ExampleQuery() {
	r := gin.New()
	r.POST("/pay", ginlock.By(ginlock.Query("order"), ginlock.WithLocker(locks)), showKey)
	send(r, httptest.NewRequest(http.MethodPost, "/pay?order=42", nil))
	send(r, httptest.NewRequest(http.MethodPost, "/pay?order=42&order=43", nil))
	send(r, httptest.NewRequest(http.MethodPost, "/pay", nil))
	// Output:
	// 200 order:42
	// 400 The request has no usable key
	// 400 The request has no usable key
}

// Clients choose this key, so join it with the user.
func ExampleHeader() {
	submission := ginlock.Join(user, ginlock.Header("Idempotency-Key"))
	r := gin.New()
	r.POST("/pay", ginlock.By(submission, ginlock.WithLocker(locks)), showKey)
	request := httptest.NewRequest(http.MethodPost, "/pay", nil)
	request.Header.Set("Idempotency-Key", "7f1c")
	send(r, request)
	// Output: 200 user\:ada:Idempotency-Key\:7f1c
}

// Keys are stored as text, so do not use a secret such as a session cookie.
func ExampleCookie() {
	r := gin.New()
	r.POST("/pay", ginlock.By(ginlock.Cookie("cart"), ginlock.WithLocker(locks)), showKey)
	request := httptest.NewRequest(http.MethodPost, "/pay", nil)
	request.AddCookie(&http.Cookie{Name: "cart", Value: "7"})
	send(r, request)
	// Output: 200 cart:7
}

func ExampleForm() {
	r := gin.New()
	r.POST("/pay", ginlock.By(ginlock.Form("order"), ginlock.WithLocker(locks)), showKey)
	for _, target := range []string{"/pay", "/pay?order=43"} { // two different orders are ambiguous
		request := httptest.NewRequest(http.MethodPost, target, strings.NewReader("order=42&amount=10"))
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		send(r, request)
	}
	// Output:
	// 200 order:42
	// 400 The request has no usable key
}

func ExampleJSON() {
	r := gin.New()
	r.POST("/pay", ginlock.By(ginlock.JSON("order.id"), ginlock.WithLocker(locks)), showKey)
	send(r, httptest.NewRequest(http.MethodPost, "/pay", strings.NewReader(`{"order":{"id":42},"amount":10}`)))
	send(r, httptest.NewRequest(http.MethodPost, "/pay", strings.NewReader(`{"order":{"id":42,"ID":43}}`)))
	// Output:
	// 200 order.id:42
	// 400 The request has no usable key
}

func ExampleBodyHash() {
	r := gin.New()
	r.POST("/orders", ginlock.By(ginlock.Join(user, ginlock.BodyHash()), ginlock.WithLocker(locks)), showKey)
	send(r, httptest.NewRequest(http.MethodPost, "/orders", strings.NewReader("abc")))
	// Output: 200 user\:ada:body\:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad
}

func ExampleNamed() {
	r := gin.New()
	r.POST("/orders/:id", ginlock.By(ginlock.Named("order", ginlock.Param("id")), ginlock.WithLocker(locks)), showKey)
	r.POST("/users/:id", ginlock.By(ginlock.Named("user", ginlock.Param("id")), ginlock.WithLocker(locks)), showKey)
	send(r, httptest.NewRequest(http.MethodPost, "/orders/7", nil))
	send(r, httptest.NewRequest(http.MethodPost, "/users/7", nil))
	// Output:
	// 200 order:7
	// 200 user:7
}

func ExampleJoin() {
	r := gin.New()
	key := ginlock.Named("seat", ginlock.Join(ginlock.Param("flight"), ginlock.Query("seat")))
	r.POST("/flights/:flight/book", ginlock.By(key, ginlock.WithLocker(locks)), showKey)
	send(r, httptest.NewRequest(http.MethodPost, "/flights/LH1/book?seat=4A", nil))
	// Output: 200 seat:flight\:LH1:seat\:4A
}

// Without it, the locker of core.SetDefault is used.
func ExampleWithLocker() {
	r := gin.New()
	r.POST("/orders/:order/pay", ginlock.ByParam("order", ginlock.WithLocker(locks)), pay)
	send(r, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 201
}

// Later requests wait instead of being rejected.
func ExampleWithAcquire() {
	r := gin.New()
	r.POST("/orders/:order/pay", ginlock.ByParam("order", ginlock.WithLocker(locks),
		ginlock.WithAcquire(core.WithWait(5*time.Second))), pay)
	time.AfterFunc(10*time.Millisecond, hold("order:42")) // the holder finishes soon
	send(r, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 201
}

// A duplicate of a request that has just succeeded is rejected. WithDetached keeps a disconnect
// from canceling the payment halfway. Give such a handler a deadline, because a hung one keeps its key.
func ExampleWithCooldown() {
	r := gin.New()
	r.POST("/orders/:order/pay", ginlock.ByParam("order", ginlock.WithLocker(locks), ginlock.WithCooldown(time.Minute), ginlock.WithDetached()), pay)
	send(r, httptest.NewRequest(http.MethodPost, "/orders/1001/pay", nil))
	send(r, httptest.NewRequest(http.MethodPost, "/orders/1001/pay", nil))
	// Output:
	// 201
	// 409 Retry-After 60: The request was completed (X-Should-Retry: false)
}

func ExampleWithReplay() {
	orders := 0
	create := func(c *gin.Context) { orders++; c.String(http.StatusCreated, "order %d", orders) }
	r := gin.New()
	r.POST("/orders", ginlock.By(ginlock.Join(user, ginlock.Header("Idempotency-Key")), ginlock.WithLocker(locks), ginlock.WithReplay(24*time.Hour)), create)
	send(r, newOrder("8e03", "2 lamps"))
	send(r, newOrder("8e03", "2 lamps")) // a retry after a lost response
	send(r, newOrder("8e03", "3 lamps"))
	// Output:
	// 201 order 1
	// 201 order 1
	// 422 The key belongs to another request
}

func ExampleWithMaxReplay() {
	create := func(c *gin.Context) { c.String(http.StatusCreated, "a secret") }
	submission := ginlock.Join(user, ginlock.Header("Idempotency-Key"))
	r := gin.New()
	r.POST("/orders", ginlock.By(submission, ginlock.WithLocker(locks), ginlock.WithReplay(24*time.Hour), ginlock.WithMaxReplay(0)), create)
	send(r, newOrder("8e04", ""))
	send(r, newOrder("8e04", "")) // it does not run again, but its response was not stored
	// Output:
	// 201 a secret
	// 409 The request was completed (X-Should-Retry: false)
}

// Give such a handler a deadline, because a hung one keeps its key.
func ExampleWithDetached() {
	pay := func(c *gin.Context) {
		c.Request.Context().Value(client{}).(context.CancelFunc)() // the client hangs up
		c.String(http.StatusOK, "paid, %v", c.Request.Context().Err())
	}
	r := gin.New()
	r.POST("/orders/:order/pay", ginlock.ByParam("order", ginlock.WithLocker(locks), ginlock.WithDetached()), pay)
	ctx, hangUp := context.WithCancel(context.Background())
	defer hangUp()
	send(r, httptest.NewRequest(http.MethodPost, "/orders/1004/pay", nil).WithContext(context.WithValue(ctx, client{}, hangUp)))
	// Output: 200 paid, <nil>
}

type client struct{}

// The retry of a declined payment gets the decline again, and a new key pays. Pass the option to
// Idempotency, and use only one Idempotency on a route. Under a cooldown, the option would report the
// unpaid order as completed.
func ExampleWithSuccess() {
	attempts, hasFunds := 0, false
	buy := func(c *gin.Context) {
		attempts++
		if !hasFunds {
			c.String(http.StatusPaymentRequired, "attempt %d: declined", attempts)
			return
		}
		c.String(http.StatusOK, "attempt %d: paid", attempts)
	}

	isFinal := func(c *gin.Context) bool {
		// c.Error alone leaves the status at 200. After it, only a response that was written counts.
		if len(c.Errors) > 0 && !c.Writer.Written() {
			return false
		}
		status := c.Writer.Status()
		// A 402 with an error, as from AbortWithError, may not be stored. Its retry would get "completed".
		isDecline := status == http.StatusPaymentRequired && len(c.Errors) == 0
		return status/100 == 2 || status == http.StatusSeeOther || isDecline
	}
	r := gin.New()
	r.Use(ginlock.Idempotency(user, 24*time.Hour, ginlock.WithLocker(locks), ginlock.WithSuccess(isFinal)))
	r.POST("/orders", buy)

	send(r, newOrder("9b01", "2 lamps"))
	hasFunds = true
	send(r, newOrder("9b01", "2 lamps")) // a retry, which does not try the card again
	send(r, newOrder("9b02", "2 lamps")) // a new submission
	send(r, newOrder("9b02", "2 lamps")) // its retry
	// Output:
	// 402 attempt 1: declined
	// 402 attempt 1: declined
	// 200 attempt 2: paid
	// 200 attempt 2: paid
}

func ExampleWithRetryAfter() {
	r := gin.New()
	r.POST("/orders/:order/pay", ginlock.ByParam("order", ginlock.WithLocker(locks), ginlock.WithRetryAfter(5*time.Second)), pay)
	defer hold("order:42")()
	send(r, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 409 Retry-After 5: The resource is busy
}

func ExampleWithPerRoute() {
	r := gin.New()
	r.POST("/orders/:order/pay", ginlock.ByParam("order", ginlock.WithLocker(locks), ginlock.WithPerRoute()), showKey)
	send(r, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 200 POST /orders/:order/pay order:42
}

func ExampleWithMaxBody() {
	r := gin.New()
	r.POST("/pay", ginlock.By(ginlock.JSON("id"), ginlock.WithLocker(locks), ginlock.WithMaxBody(16)), showKey)
	send(r, httptest.NewRequest(http.MethodPost, "/pay", strings.NewReader(`{"id":42}`)))
	send(r, httptest.NewRequest(http.MethodPost, "/pay", strings.NewReader(`{"note":"too long","id":42}`)))
	// Output:
	// 200 id:42
	// 413 The body is too large
}

// A route that returns secrets is exempt, so that its responses are not stored. A skipped request
// runs without the lock, so never let a client choose to skip it.
func ExampleWithSkipper() {
	runs := 0
	create := func(c *gin.Context) {
		runs++
		c.String(http.StatusOK, "%s: run %d", c.FullPath(), runs)
	}

	skipSecrets := ginlock.WithSkipper(func(c *gin.Context) bool { return c.FullPath() == "/tokens" })
	r := gin.New()
	r.Use(ginlock.Idempotency(user, 24*time.Hour, ginlock.WithLocker(locks), skipSecrets))
	r.POST("/orders", create)
	r.POST("/tokens", create)

	for _, path := range []string{"/orders", "/orders", "/tokens", "/tokens"} {
		request := httptest.NewRequest(http.MethodPost, path, nil)
		request.Header.Set("Idempotency-Key", "5c01"+path)
		send(r, request)
	}
	// Output:
	// 200 /orders: run 1
	// 200 /orders: run 1
	// 200 /tokens: run 2
	// 200 /tokens: run 3
}

// Payments are refused while the fallback can lock in this process only.
func ExampleWithAllowDegraded() {
	r := gin.New()
	r.POST("/orders/:order/pay", ginlock.ByParam("order", ginlock.WithLocker(locks), ginlock.WithAllowDegraded(false)), pay)
	send(r, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 201
}

// A client retries after "busy", but must not after "completed", so the response tells them apart.
// Give a detached handler a deadline, because a hung one keeps its key.
func ExampleWithErrorHandler() {
	reject := func(c *gin.Context, err error) {
		var refusal *httplock.Refusal
		if !errors.As(err, &refusal) {
			c.Status(http.StatusInternalServerError)
			return
		}
		refusal.Advise(c.Writer.Header()) // tells the client whether and when to retry

		text := refusal.Title
		switch refusal.Type {
		case httplock.TypeBusy:
			text = "this order is being paid"
		case httplock.TypeCompleted:
			text = "this order has been paid"
		}
		c.String(refusal.Status, text)
	}
	lock := ginlock.ByParam("order", ginlock.WithLocker(locks), ginlock.WithErrorHandler(reject),
		ginlock.WithCooldown(time.Minute), ginlock.WithDetached())
	r := gin.New()
	r.POST("/orders/:order/pay", lock, pay)

	release := hold("order:1002")
	send(r, httptest.NewRequest(http.MethodPost, "/orders/1002/pay", nil))
	release()
	send(r, httptest.NewRequest(http.MethodPost, "/orders/1002/pay", nil))
	send(r, httptest.NewRequest(http.MethodPost, "/orders/1002/pay", nil))
	// Output:
	// 409 Retry-After 1: this order is being paid
	// 201
	// 409 Retry-After 60: this order has been paid (X-Should-Retry: false)
}

func ExampleLease() {
	r := gin.New()
	r.POST("/orders/:order/pay", ginlock.ByParam("order", ginlock.WithLocker(locks)), func(c *gin.Context) {
		if lease, ok := ginlock.Lease(c); ok {
			// Call sqllock.Fence(ctx, tx, lease) before the transaction's first read.
			c.String(http.StatusOK, "%s, fenced: %v", lease.Key(), lease.Fence() > 0)
		}
	})
	send(r, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 200 order:42, fenced: true
}
