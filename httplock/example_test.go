package httplock_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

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
var user = httplock.Named("user", func(*http.Request) (string, error) { return "ada", nil })

// showKey is a handler that shows the key it runs under.
var showKey = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
	lease, _ := core.FromContext(r.Context())
	_, _ = io.WriteString(w, lease.Key())
})

// pay is a handler that succeeds.
var pay = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusCreated) })

func ExampleByParam() {
	mux := http.NewServeMux()
	mux.Handle("POST /orders/{order}/pay", httplock.ByParam("order", httplock.WithLocker(locks))(pay))
	release := hold("order:42") // another request for the same order, on any instance
	send(mux, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	send(mux, httptest.NewRequest(http.MethodPost, "/orders/43/pay", nil))
	release()
	send(mux, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output:
	// 409 Retry-After 1: The resource is busy
	// 201
	// 201
}

func ExampleBy() {
	// Named escapes the value, and rejects an empty one.
	byTenant := httplock.Named("tenant", func(r *http.Request) (string, error) {
		return r.Header.Get("X-Tenant"), nil // as set by your gateway, not by the client
	})
	mux := http.NewServeMux()
	mux.Handle("POST /import", httplock.By(byTenant, httplock.WithLocker(locks))(showKey))
	r1 := httptest.NewRequest(http.MethodPost, "/import", nil)
	r1.Header.Set("X-Tenant", "acme")
	send(mux, r1)
	// Output: 200 tenant:acme
}

func ExampleParam() {
	mux := http.NewServeMux()
	mux.Handle("POST /orders/{order}/pay", httplock.By(httplock.Param("order"), httplock.WithLocker(locks))(showKey))
	send(mux, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	send(mux, httptest.NewRequest(http.MethodPost, "/orders/4%32/pay", nil))
	// Output:
	// 200 order:42
	// 200 order:42
}

func ExampleQuery() {
	mux := http.NewServeMux()
	mux.Handle("POST /pay", httplock.By(httplock.Query("order"), httplock.WithLocker(locks))(showKey))
	send(mux, httptest.NewRequest(http.MethodPost, "/pay?order=42", nil))
	send(mux, httptest.NewRequest(http.MethodPost, "/pay?order=42&order=43", nil))
	send(mux, httptest.NewRequest(http.MethodPost, "/pay", nil))
	// Output:
	// 200 order:42
	// 400 The request has no usable key
	// 400 The request has no usable key
}

// Clients choose this key, so join it with the user.
func ExampleHeader() {
	submission := httplock.Join(user, httplock.Header("Idempotency-Key"))
	mux := http.NewServeMux()
	mux.Handle("POST /pay", httplock.By(submission, httplock.WithLocker(locks))(showKey))
	request := httptest.NewRequest(http.MethodPost, "/pay", nil)
	request.Header.Set("Idempotency-Key", "7f1c")
	send(mux, request)
	// Output: 200 user\:ada:Idempotency-Key\:7f1c
}

// Keys are stored as text, so do not use a secret such as a session cookie.
func ExampleCookie() {
	mux := http.NewServeMux()
	mux.Handle("POST /pay", httplock.By(httplock.Cookie("cart"), httplock.WithLocker(locks))(showKey))
	request := httptest.NewRequest(http.MethodPost, "/pay", nil)
	request.AddCookie(&http.Cookie{Name: "cart", Value: "7"})
	send(mux, request)
	// Output: 200 cart:7
}

func ExampleForm() {
	mux := http.NewServeMux()
	mux.Handle("POST /pay", httplock.By(httplock.Form("order"), httplock.WithLocker(locks))(showKey))
	for _, target := range []string{"/pay", "/pay?order=43"} { // two different orders are ambiguous
		request := httptest.NewRequest(http.MethodPost, target, strings.NewReader("order=42&amount=10"))
		request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		send(mux, request)
	}
	// Output:
	// 200 order:42
	// 400 The request has no usable key
}

func ExampleJSON() {
	mux := http.NewServeMux()
	mux.Handle("POST /pay", httplock.By(httplock.JSON("order.id"), httplock.WithLocker(locks))(showKey))
	send(mux, httptest.NewRequest(http.MethodPost, "/pay", strings.NewReader(`{"order":{"id":42},"amount":10}`)))
	send(mux, httptest.NewRequest(http.MethodPost, "/pay", strings.NewReader(`{"order":{"id":42,"ID":43}}`)))
	// Output:
	// 200 order.id:42
	// 400 The request has no usable key
}

func ExampleBodyHash() {
	mux := http.NewServeMux()
	mux.Handle("POST /orders", httplock.By(httplock.Join(user, httplock.BodyHash()), httplock.WithLocker(locks))(showKey))
	send(mux, httptest.NewRequest(http.MethodPost, "/orders", strings.NewReader("abc")))
	// Output: 200 user\:ada:body\:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad
}

func ExampleNamed() {
	mux := http.NewServeMux()
	mux.Handle("POST /orders/{id}", httplock.By(httplock.Named("order", httplock.Param("id")), httplock.WithLocker(locks))(showKey))
	mux.Handle("POST /users/{id}", httplock.By(httplock.Named("user", httplock.Param("id")), httplock.WithLocker(locks))(showKey))
	send(mux, httptest.NewRequest(http.MethodPost, "/orders/7", nil))
	send(mux, httptest.NewRequest(http.MethodPost, "/users/7", nil))
	// Output:
	// 200 order:7
	// 200 user:7
}

func ExampleJoin() {
	mux := http.NewServeMux()
	key := httplock.Named("seat", httplock.Join(httplock.Param("flight"), httplock.Query("seat")))
	mux.Handle("POST /flights/{flight}/book", httplock.By(key, httplock.WithLocker(locks))(showKey))
	send(mux, httptest.NewRequest(http.MethodPost, "/flights/LH1/book?seat=4A", nil))
	// Output: 200 seat:flight\:LH1:seat\:4A
}

// Without it, the locker of core.SetDefault is used.
func ExampleWithLocker() {
	mux := http.NewServeMux()
	mux.Handle("POST /orders/{order}/pay", httplock.ByParam("order", httplock.WithLocker(locks))(pay))
	send(mux, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 201
}

// Later requests wait instead of being rejected.
func ExampleWithAcquire() {
	mux := http.NewServeMux()
	mux.Handle("POST /orders/{order}/pay", httplock.ByParam("order", httplock.WithLocker(locks),
		httplock.WithAcquire(core.WithWait(5*time.Second)))(pay))
	time.AfterFunc(10*time.Millisecond, hold("order:42")) // the holder finishes soon
	send(mux, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 201
}

// A duplicate of a request that has just succeeded is rejected. WithDetached keeps a disconnect
// from canceling the payment halfway. Give such a handler a deadline, because a hung one keeps its key.
func ExampleWithCooldown() {
	mux := http.NewServeMux()
	mux.Handle("POST /orders/{order}/pay", httplock.ByParam("order", httplock.WithLocker(locks), httplock.WithCooldown(time.Minute), httplock.WithDetached())(pay))
	send(mux, httptest.NewRequest(http.MethodPost, "/orders/1001/pay", nil))
	send(mux, httptest.NewRequest(http.MethodPost, "/orders/1001/pay", nil))
	// Output:
	// 201
	// 409 Retry-After 60: The request was completed (X-Should-Retry: false)
}

func ExampleWithReplay() {
	orders := 0
	create := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		orders++
		w.WriteHeader(http.StatusCreated)
		fmt.Fprintf(w, "order %d", orders)
	})
	mux := http.NewServeMux()
	mux.Handle("POST /orders", httplock.By(httplock.Join(user, httplock.Header("Idempotency-Key")), httplock.WithLocker(locks), httplock.WithReplay(24*time.Hour))(create))
	send(mux, newOrder("8e03", "2 lamps"))
	send(mux, newOrder("8e03", "2 lamps")) // a retry after a lost response
	send(mux, newOrder("8e03", "3 lamps"))
	// Output:
	// 201 order 1
	// 201 order 1
	// 422 The key belongs to another request
}

func ExampleWithMaxReplay() {
	create := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusCreated)
		fmt.Fprint(w, "a secret")
	})
	submission := httplock.Join(user, httplock.Header("Idempotency-Key"))
	mux := http.NewServeMux()
	mux.Handle("POST /orders", httplock.By(submission, httplock.WithLocker(locks), httplock.WithReplay(24*time.Hour), httplock.WithMaxReplay(0))(create))
	send(mux, newOrder("8e04", ""))
	send(mux, newOrder("8e04", "")) // it does not run again, but its response was not stored
	// Output:
	// 201 a secret
	// 409 The request was completed (X-Should-Retry: false)
}

// Give such a handler a deadline, because a hung one keeps its key.
func ExampleWithDetached() {
	pay := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Context().Value(client{}).(context.CancelFunc)() // the client hangs up
		fmt.Fprint(w, "paid, ", r.Context().Err())
	})
	mux := http.NewServeMux()
	mux.Handle("POST /orders/{order}/pay", httplock.ByParam("order", httplock.WithLocker(locks), httplock.WithDetached())(pay))
	ctx, hangUp := context.WithCancel(context.Background())
	defer hangUp()
	send(mux, httptest.NewRequest(http.MethodPost, "/orders/1004/pay", nil).WithContext(context.WithValue(ctx, client{}, hangUp)))
	// Output: 200 paid, <nil>
}

type client struct{}

// The retry of a declined payment gets the decline again, and a new key pays. Pass the option to
// Idempotency, and use only one Idempotency on a route. Under a cooldown, the option would report the
// unpaid order as completed.
func ExampleWithSuccess() {
	attempts, hasFunds := 0, false
	buy := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		attempts++
		if !hasFunds {
			http.Error(w, fmt.Sprintf("attempt %d: declined", attempts), http.StatusPaymentRequired)
			return
		}
		fmt.Fprintf(w, "attempt %d: paid", attempts)
	})

	isFinal := func(_ *http.Request, status int) bool {
		return status/100 == 2 || status == http.StatusSeeOther || status == http.StatusPaymentRequired
	}
	service := httplock.Idempotency(user, 24*time.Hour, httplock.WithLocker(locks), httplock.WithSuccess(isFinal))(buy)

	send(service, newOrder("9b01", "2 lamps"))
	hasFunds = true
	send(service, newOrder("9b01", "2 lamps")) // a retry, which does not try the card again
	send(service, newOrder("9b02", "2 lamps")) // a new submission
	send(service, newOrder("9b02", "2 lamps")) // its retry
	// Output:
	// 402 attempt 1: declined
	// 402 attempt 1: declined
	// 200 attempt 2: paid
	// 200 attempt 2: paid
}

func ExampleWithRetryAfter() {
	mux := http.NewServeMux()
	mux.Handle("POST /orders/{order}/pay", httplock.ByParam("order", httplock.WithLocker(locks), httplock.WithRetryAfter(5*time.Second))(pay))
	defer hold("order:42")()
	send(mux, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 409 Retry-After 5: The resource is busy
}

func ExampleWithPerRoute() {
	mux := http.NewServeMux()
	mux.Handle("POST /orders/{order}/pay", httplock.ByParam("order", httplock.WithLocker(locks), httplock.WithPerRoute())(showKey))
	send(mux, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 200 POST /orders/\(order\)/pay order:42
}

func ExampleWithMaxBody() {
	mux := http.NewServeMux()
	mux.Handle("POST /pay", httplock.By(httplock.JSON("id"), httplock.WithLocker(locks), httplock.WithMaxBody(16))(showKey))
	send(mux, httptest.NewRequest(http.MethodPost, "/pay", strings.NewReader(`{"id":42}`)))
	send(mux, httptest.NewRequest(http.MethodPost, "/pay", strings.NewReader(`{"note":"too long","id":42}`)))
	// Output:
	// 200 id:42
	// 413 The body is too large
}

// A route that returns secrets is exempt, so that its responses are not stored. A skipped request
// runs without the lock, so never let a client choose to skip it.
func ExampleWithSkipper() {
	runs := 0
	create := func(w http.ResponseWriter, r *http.Request) {
		runs++
		fmt.Fprintf(w, "%s: run %d", r.URL.Path, runs)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /orders", create)
	mux.HandleFunc("POST /tokens", create)

	skipSecrets := httplock.WithSkipper(func(r *http.Request) bool { return r.URL.Path == "/tokens" })
	service := httplock.Idempotency(user, 24*time.Hour, httplock.WithLocker(locks), skipSecrets)(mux)

	for _, path := range []string{"/orders", "/orders", "/tokens", "/tokens"} {
		request := httptest.NewRequest(http.MethodPost, path, nil)
		request.Header.Set("Idempotency-Key", "5c01"+path)
		send(service, request)
	}
	// Output:
	// 200 /orders: run 1
	// 200 /orders: run 1
	// 200 /tokens: run 2
	// 200 /tokens: run 3
}

// Payments are refused while the fallback can lock in this process only.
func ExampleWithAllowDegraded() {
	mux := http.NewServeMux()
	mux.Handle("POST /orders/{order}/pay", httplock.ByParam("order", httplock.WithLocker(locks), httplock.WithAllowDegraded(false))(pay))
	send(mux, httptest.NewRequest(http.MethodPost, "/orders/42/pay", nil))
	// Output: 201
}

// A client retries after "busy", but must not after "completed", so the response tells them apart.
// Give a detached handler a deadline, because a hung one keeps its key.
func ExampleWithErrorHandler() {
	reject := func(w http.ResponseWriter, _ *http.Request, err error) {
		var refusal *httplock.Refusal
		if !errors.As(err, &refusal) {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		refusal.Advise(w.Header()) // tells the client whether and when to retry

		text := refusal.Title
		switch refusal.Type {
		case httplock.TypeBusy:
			text = "this order is being paid"
		case httplock.TypeCompleted:
			text = "this order has been paid"
		}
		http.Error(w, text, refusal.Status)
	}
	lock := httplock.ByParam("order", httplock.WithLocker(locks), httplock.WithErrorHandler(reject),
		httplock.WithCooldown(time.Minute), httplock.WithDetached())
	mux := http.NewServeMux()
	mux.Handle("POST /orders/{order}/pay", lock(pay))

	release := hold("order:1002")
	send(mux, httptest.NewRequest(http.MethodPost, "/orders/1002/pay", nil))
	release()
	send(mux, httptest.NewRequest(http.MethodPost, "/orders/1002/pay", nil))
	send(mux, httptest.NewRequest(http.MethodPost, "/orders/1002/pay", nil))
	// Output:
	// 409 Retry-After 1: this order is being paid
	// 201
	// 409 Retry-After 60: this order has been paid (X-Should-Retry: false)
}

func ExampleURLParam() {
	// With chi: router.With(httplock.By(httplock.URLParam("order", chi.URLParam))).Post("/orders/{order}/pay", pay)
	get := func(r *http.Request, _ string) string {
		return strings.TrimPrefix(cmp.Or(r.URL.RawPath, r.URL.Path), "/orders/")
	}
	handler := httplock.By(httplock.URLParam("order", get), httplock.WithLocker(locks))(showKey)
	send(handler, httptest.NewRequest(http.MethodPost, "/orders/4%32", nil))
	send(handler, httptest.NewRequest(http.MethodPost, "/orders/4%2532", nil))
	// Output:
	// 200 order:42
	// 200 order:4%32
}

// A handler that uses the core API can reject a request as the middleware would.
func ExampleRefusalOf() {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		lease, err := locks.Acquire(r.Context(), "order:42")
		if err != nil {
			httplock.RefusalOf(r.Context(), err).Write(w)
			return
		}
		defer func() { _ = lease.Release(r.Context()) }()
		w.WriteHeader(http.StatusCreated)
	})
	other := hold("order:42")
	send(handler, httptest.NewRequest(http.MethodPost, "/", nil))
	other()
	send(handler, httptest.NewRequest(http.MethodPost, "/", nil))
	// Output:
	// 409 Retry-After 1: The resource is busy
	// 201
}

// A handler that calls a key function itself rejects a bad key as the middleware would.
func ExampleRefusalOfKey() {
	user := func(*http.Request) (string, error) { return "", errors.New("nobody is logged in") }

	r := httptest.NewRequest(http.MethodPost, "/checkout", nil)
	if _, err := user(r); err != nil {
		refusal := httplock.RefusalOfKey(r.Context(), err)
		fmt.Println(refusal.Status, refusal.Title)
	}
	// Output: 400 The request has no usable key
}

func ExampleRefusal() {
	refusal := httplock.RefusalOf(context.Background(), core.ErrUnavailable)
	fmt.Println(refusal.Status, refusal.Title, refusal.RetryAfter)
	fmt.Println(errors.Is(refusal, core.ErrUnavailable))
	// Output:
	// 503 The resource cannot be locked now 1s
	// true
}

func ExampleRefusal_Write() {
	w := httptest.NewRecorder()
	httplock.RefusalOf(context.Background(), core.ErrNotAcquired).Write(w)
	fmt.Println(w.Code, w.Header().Get("Content-Type"), w.Header().Get("Retry-After"))
	// Output: 409 application/problem+json 1
}

func ExampleRefusal_Advise() {
	refusal := httplock.RefusalOf(context.Background(), core.ErrUnavailable)
	header := http.Header{}
	refusal.Advise(header)
	fmt.Println(header.Get("Retry-After"))
	// Output: 1
}

func ExampleDebugHandler() {
	admin := func(h http.Handler) http.Handler { return h } // stands for your authentication
	locks, _ := core.New(core.Local())
	lease, err := locks.Acquire(context.Background(), "order:42")
	if err != nil {
		panic(err)
	}
	defer lease.Release(context.Background())
	mux := http.NewServeMux()
	mux.Handle("GET /debug/locks", admin(httplock.DebugHandler(locks)))

	r := httptest.NewRequest(http.MethodGet, "/debug/locks", nil) // a browser
	w := httptest.NewRecorder()
	mux.ServeHTTP(w, r)
	fmt.Println(w.Code, w.Header().Get("Content-Type"), strings.Contains(w.Body.String(), "order:42"))
	// Output: 200 text/html; charset=utf-8 true
}

func ExampleWithDebugKeys() {
	locks, _ := core.New(core.Local())
	lease, err := locks.Acquire(context.Background(), "patient:jane.doe")
	if err != nil {
		panic(err)
	}
	defer lease.Release(context.Background())
	handler := httplock.DebugHandler(locks, httplock.WithDebugKeys(func(key string) string {
		class, _, _ := strings.Cut(key, ":")
		return class
	}))
	r := httptest.NewRequest(http.MethodGet, "/debug/locks", nil)
	r.Header.Set("Accept", "application/json")
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, r)
	fmt.Println(strings.Contains(w.Body.String(), `"key":"patient"`), strings.Contains(w.Body.String(), "jane.doe"))
	// Output: true false
}
