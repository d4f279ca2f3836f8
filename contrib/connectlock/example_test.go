package connectlock_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/contrib/connectlock"
	"github.com/latchkit/latchkit/core"
)

// newLocks returns locks on a backend. A real service passes core.Redis(rdb).
func newLocks(backend core.Backend) *core.Locks {
	locks, err := core.New(backend, core.WithPrefix("shop:lock:"))
	if err != nil {
		panic(err)
	}
	return locks
}

type userKey struct{}

// user is a key function for the user that authentication has put into the context. A header would
// let a client name any user.
var user = connectlock.Named("user", func(ctx context.Context, _ any) (string, error) {
	id, _ := ctx.Value(userKey{}).(string)
	return id, nil
})

// authenticate stands for your authentication. It puts the user of a session into the context.
func authenticate(next http.Handler) http.Handler {
	sessions := map[string]string{"Bearer session-of-ada": "ada", "Bearer session-of-bob": "bob"}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id := sessions[r.Header.Get("Authorization")]
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), userKey{}, id)))
	})
}

// orders is an example service. Its methods take an order's ID, and respond with the key they ran under.
type orders struct{ *httptest.Server }

func serveOrders(lock connect.Interceptor) orders {
	handle := func(ctx context.Context, _ *connect.Request[wrapperspb.StringValue]) (*connect.Response[wrapperspb.StringValue], error) {
		text := "ran without a lock"
		if lease, ok := core.FromContext(ctx); ok {
			text = "ran under " + lease.Key()
		}
		return connect.NewResponse(wrapperspb.String(text)), nil
	}

	// With generated code: mux.Handle(shopconnect.NewOrdersHandler(service, connect.WithInterceptors(lock))).
	mux := http.NewServeMux()
	for _, method := range []string{"/shop.Orders/Pay", "/shop.Orders/Cancel"} {
		mux.Handle(method, connect.NewUnaryHandler(method, handle, connect.WithInterceptors(lock)))
	}
	return orders{httptest.NewServer(authenticate(mux))}
}

// lockedOrders is the example service with locks of its own.
type lockedOrders struct {
	orders
	locks *core.Locks
}

// serveLocked serves behind connectlock.NewInterceptor(key, opts...), with locks in memory.
func serveLocked(key connectlock.KeyFunc, opts ...connectlock.Option) lockedOrders {
	locks := newLocks(core.Local())
	lock := connectlock.NewInterceptor(key, append(opts, connectlock.WithLocker(locks))...)
	return lockedOrders{serveOrders(lock), locks}
}

func (o lockedOrders) Close() {
	o.orders.Close()
	_ = o.locks.Close(context.Background())
}

func (o orders) client(method string, opts ...connect.ClientOption) *connect.Client[wrapperspb.StringValue, wrapperspb.StringValue] {
	return connect.NewClient[wrapperspb.StringValue, wrapperspb.StringValue](o.Client(), o.URL+"/shop.Orders/"+method, opts...)
}

// call calls a method, by default as ada, and prints the result. header has pairs of names and values.
func (o orders) call(method, value string, header ...string) {
	req := connect.NewRequest(wrapperspb.String(value))
	req.Header().Set("Authorization", "Bearer session-of-ada")
	for i := 0; i < len(header); i += 2 {
		req.Header().Set(header[i], header[i+1])
	}

	resp, err := o.client(method).CallUnary(context.Background(), req)
	switch {
	case err != nil:
		fmt.Println(err)
	case resp.Header().Get("Idempotency-Replayed") == "true":
		fmt.Println("replayed:", resp.Msg.Value)
	default:
		fmt.Println(resp.Msg.Value)
	}
}

func Example() {
	ctx := context.Background()
	locks := newLocks(core.Local())
	defer locks.Close(ctx)

	key := connectlock.Named("order", connectlock.Field("value"))
	service := serveOrders(connectlock.NewInterceptor(key, connectlock.WithLocker(locks)))
	defer service.Close()

	other, err := locks.Acquire(ctx, "order:42") // another request holds order 42
	if err != nil {
		panic(err)
	}
	service.call("Pay", "42")

	other.Release(ctx)
	service.call("Pay", "42")
	// Output:
	// aborted: another request for this resource is being handled
	// ran under order:42
}

func ExampleNewInterceptor() {
	locks := newLocks(core.Local())
	defer locks.Close(context.Background())

	key := connectlock.Named("order", connectlock.Field("value"))
	service := serveOrders(connectlock.NewInterceptor(key, connectlock.WithLocker(locks)))
	defer service.Close()

	service.call("Pay", "42")
	service.call("Pay", "")
	// Output:
	// ran under order:42
	// invalid_argument: field "value" is missing or empty
}

func ExampleField() {
	key := connectlock.Field("value")
	service := serveLocked(key)
	defer service.Close()

	service.call("Pay", "42")
	// Output:
	// ran under value:42
}

// Clients choose this key, so join it with the user.
func ExampleHeader() {
	key := connectlock.Join(user, connectlock.Header("Idempotency-Key"))
	service := serveLocked(key)
	defer service.Close()

	service.call("Pay", "2 lamps", "Idempotency-Key", "8e03")
	// Output:
	// ran under user\:ada:idempotency-key\:8e03
}

func ExampleNamed() {
	key := connectlock.Named("order", connectlock.Field("value"))
	service := serveLocked(key)
	defer service.Close()

	service.call("Pay", "42")
	// Output:
	// ran under order:42
}

func ExampleInt() {
	key := connectlock.Named("order", connectlock.Int(connectlock.Field("value")))
	service := serveLocked(key)
	defer service.Close()

	service.call("Pay", "042")
	service.call("Pay", "+42")
	// Output:
	// ran under order:42
	// ran under order:42
}

func ExampleUUID() {
	key := connectlock.Named("order", connectlock.UUID(connectlock.Field("value")))
	service := serveLocked(key)
	defer service.Close()

	service.call("Pay", "8E03978E40D543E8BC936894A57F9324")
	// Output:
	// ran under order:8e03978e-40d5-43e8-bc93-6894a57f9324
}

func ExampleJoin() {
	key := connectlock.Join(connectlock.Header("Tenant"), connectlock.Named("order", connectlock.Field("value")))
	service := serveLocked(key)
	defer service.Close()

	service.call("Pay", "42", "Tenant", "acme")
	// Output:
	// ran under tenant\:acme:order\:42
}

func ExamplePerMethod() {
	key := connectlock.Named("order", connectlock.PerMethod(map[string]connectlock.KeyFunc{
		"/shop.Orders/Pay":    connectlock.Field("value"),
		"/shop.Orders/Cancel": connectlock.Header("Order-Id"),
	}))
	service := serveLocked(key)
	defer service.Close()

	service.call("Pay", "42")
	service.call("Cancel", "", "Order-Id", "42")
	// Output:
	// ran under order:42
	// ran under order:42
}

// Without this option, the locker of core.SetDefault is used.
func ExampleWithLocker() {
	locks := newLocks(core.Local())
	defer locks.Close(context.Background())

	key := connectlock.Named("order", connectlock.Field("value"))
	service := serveOrders(connectlock.NewInterceptor(key, connectlock.WithLocker(locks)))
	defer service.Close()

	service.call("Pay", "42")
	// Output:
	// ran under order:42
}

// Calls wait for the lock instead of being rejected.
func ExampleWithAcquire() {
	key := connectlock.Named("order", connectlock.Field("value"))
	service := serveLocked(key, connectlock.WithAcquire(core.WithWait(5*time.Second)))
	defer service.Close()

	other, err := service.locks.Acquire(context.Background(), "order:42")
	if err != nil {
		panic(err)
	}
	time.AfterFunc(10*time.Millisecond, func() { other.Release(context.Background()) })
	service.call("Pay", "42")
	// Output:
	// ran under order:42
}

// A client gives up after the charge, and its retry is rejected. Without WithDetached the handler
// would be canceled, so no cooldown would start and the retry would charge again.
//
// Call context.WithTimeout in the handler, because a hung one keeps its key and an outer deadline
// may be ignored.
func ExampleWithCooldown() {
	locks := newLocks(core.Local())
	defer locks.Close(context.Background())
	key := connectlock.Named("order", connectlock.Field("value"))
	lock := connectlock.NewInterceptor(key, connectlock.WithLocker(locks),
		connectlock.WithCooldown(time.Minute), connectlock.WithDetached())

	call, giveUp := context.WithCancel(context.Background())
	defer giveUp()
	pay := func(ctx context.Context, _ connect.AnyRequest) (connect.AnyResponse, error) {
		ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
		defer cancel()

		lease, _ := core.FromContext(ctx)
		fmt.Println("charged", lease.Key())
		giveUp() // stands for the client's timeout

		if err := ctx.Err(); err != nil { // stands for saving the payment
			return nil, err
		}
		return connect.NewResponse(wrapperspb.String("paid")), nil
	}

	handle := lock.WrapUnary(pay) // as connect.WithInterceptors(lock) does
	_, err := handle(call, connect.NewRequest(wrapperspb.String("42")))
	fmt.Println("handler:", err)
	_, err = handle(context.Background(), connect.NewRequest(wrapperspb.String("42")))
	fmt.Println("retry:", err)
	// Output:
	// charged order:42
	// handler: <nil>
	// retry: already_exists: the request was completed before
}

// The key includes the authenticated user, so that nobody gets another user's response.
func ExampleWithReplay() {
	key := connectlock.Join(user, connectlock.Header("Idempotency-Key"))
	service := serveLocked(key, connectlock.WithMethods("/shop.Orders/Pay"), connectlock.WithReplay(24*time.Hour),
		connectlock.WithAcquire(core.WithWait(5*time.Second))) // a retry waits for the first call
	defer service.Close()

	service.call("Pay", "2 lamps", "Idempotency-Key", "8e03")
	service.call("Pay", "2 lamps", "Idempotency-Key", "8e03")
	service.call("Pay", "3 lamps", "Idempotency-Key", "8e03")
	service.call("Pay", "2 lamps", "Idempotency-Key", "8e03", "Authorization", "Bearer session-of-bob")
	// Output:
	// ran under user\:ada:idempotency-key\:8e03
	// replayed: ran under user\:ada:idempotency-key\:8e03
	// invalid_argument: the key belongs to another request
	// ran under user\:bob:idempotency-key\:8e03
}

// With 0, a retry is rejected and no response is stored.
func ExampleWithMaxReplay() {
	key := connectlock.Join(user, connectlock.Header("Idempotency-Key"))
	service := serveLocked(key,
		connectlock.WithReplay(24*time.Hour), connectlock.WithAcquire(core.WithWait(5*time.Second)),
		connectlock.WithMaxReplay(0))
	defer service.Close()

	service.call("Pay", "2 lamps", "Idempotency-Key", "8e03")
	service.call("Pay", "2 lamps", "Idempotency-Key", "8e03")
	// Output:
	// ran under user\:ada:idempotency-key\:8e03
	// already_exists: the request was completed before
}

// Retries may differ in anything but the amount.
func ExampleWithFingerprint() {
	key := connectlock.Join(user, connectlock.Header("Idempotency-Key"))
	service := serveLocked(key,
		connectlock.WithReplay(24*time.Hour), connectlock.WithAcquire(core.WithWait(5*time.Second)),
		connectlock.WithFingerprint(connectlock.Header("Amount")))
	defer service.Close()

	service.call("Pay", "sent at 12:00", "Idempotency-Key", "8e03", "Amount", "5")
	service.call("Pay", "sent at 12:01", "Idempotency-Key", "8e03", "Amount", "5")
	service.call("Pay", "sent at 12:02", "Idempotency-Key", "8e03", "Amount", "5000")
	// Output:
	// ran under user\:ada:idempotency-key\:8e03
	// replayed: ran under user\:ada:idempotency-key\:8e03
	// invalid_argument: the key belongs to another request
}

// An event that is delivered again is a retry, whatever else has changed in it. Its ID needs no user
// if only its sender may call the method.
func ExampleWithoutFingerprint() {
	key := connectlock.Header("Event-Id")
	service := serveLocked(key,
		connectlock.WithReplay(24*time.Hour), connectlock.WithAcquire(core.WithWait(5*time.Second)),
		connectlock.WithoutFingerprint())
	defer service.Close()

	service.call("Pay", "first delivery", "Event-Id", "evt_1")
	service.call("Pay", "second delivery", "Event-Id", "evt_1")
	// Output:
	// ran under event-id:evt_1
	// replayed: ran under event-id:evt_1
}

// A payment is finished even if its client disconnects, but its context ends after a minute. A
// handler that ignores its context can then overlap with a retry.
func ExampleWithDetached() {
	key := connectlock.Named("order", connectlock.Field("value"))
	service := serveLocked(key,
		connectlock.WithDetached(),
		connectlock.WithAcquire(core.WithMaxHold(time.Minute)))
	defer service.Close()

	service.call("Pay", "42")
	// Output:
	// ran under order:42
}

func ExampleWithRetryAfter() {
	key := connectlock.Named("order", connectlock.Field("value"))
	service := serveLocked(key, connectlock.WithRetryAfter(5*time.Second))
	defer service.Close()

	other, err := service.locks.Acquire(context.Background(), "order:42")
	if err != nil {
		panic(err)
	}
	defer other.Release(context.Background())
	_, err = service.client("Pay").CallUnary(context.Background(), connect.NewRequest(wrapperspb.String("42")))

	var rejection *connect.Error
	if errors.As(err, &rejection) {
		pushback, _ := strconv.Atoi(rejection.Meta().Get("Grpc-Retry-Pushback-Ms"))
		fmt.Println(rejection.Code(), pushback >= 5000 && pushback <= 7500)
	}
	// Output:
	// aborted true
}

func ExampleWithMethods() {
	key := connectlock.Named("order", connectlock.Field("value"))
	service := serveLocked(key, connectlock.WithMethods("/shop.Orders/Pay"))
	defer service.Close()

	service.call("Pay", "42")
	service.call("Cancel", "42")
	// Output:
	// ran under order:42
	// ran without a lock
}

func ExampleWithPerMethod() {
	key := connectlock.Named("order", connectlock.Field("value"))
	service := serveLocked(key, connectlock.WithPerMethod())
	defer service.Close()

	service.call("Pay", "42")
	service.call("Cancel", "42")
	// Output:
	// ran under /shop.Orders/Pay order:42
	// ran under /shop.Orders/Cancel order:42
}

// Calls are rejected while a fallback can only lock within this process.
func ExampleWithAllowDegraded() {
	key := connectlock.Named("order", connectlock.Field("value"))
	service := serveLocked(key, connectlock.WithAllowDegraded(false))
	defer service.Close()

	service.call("Pay", "42")
	// Output:
	// ran under order:42
}

// The retry of a declined payment gets the decline again, and a new key pays. Use the option with
// WithReplay on a unary method. A cooldown or a stream would report the unpaid order as completed.
func ExampleWithSuccess() {
	locks := newLocks(core.Local())
	defer locks.Close(context.Background())
	var attempts atomic.Int32
	buy := func(_ context.Context, req *connect.Request[wrapperspb.StringValue]) (*connect.Response[wrapperspb.StringValue], error) {
		attempt := attempts.Add(1)
		if req.Msg.Value == "an expired card" {
			return nil, connect.NewError(connect.CodeFailedPrecondition, fmt.Errorf("attempt %d: declined", attempt))
		}
		return connect.NewResponse(wrapperspb.String(fmt.Sprintf("attempt %d: paid", attempt))), nil
	}

	isFinal := func(_ context.Context, _ any, err error) bool {
		return err == nil || connect.CodeOf(err) == connect.CodeFailedPrecondition
	}
	submission := connectlock.Join(user, connectlock.Header("Idempotency-Key"))
	lock := connectlock.NewInterceptor(submission, connectlock.WithLocker(locks),
		connectlock.WithMethods("/shop.Orders/Create"), // or it would cover streams too
		connectlock.WithReplay(24*time.Hour), connectlock.WithSuccess(isFinal))
	handler := connect.NewUnaryHandler("/shop.Orders/Create", buy, connect.WithInterceptors(lock))
	service := orders{httptest.NewServer(authenticate(handler))}
	defer service.Close()

	service.call("Create", "an expired card", "Idempotency-Key", "9b01")
	service.call("Create", "an expired card", "Idempotency-Key", "9b01") // a retry, which does not try the card again
	service.call("Create", "a valid card", "Idempotency-Key", "9b02")    // a new submission
	service.call("Create", "a valid card", "Idempotency-Key", "9b02")    // its retry
	// Output:
	// failed_precondition: attempt 1: declined
	// failed_precondition: attempt 1: declined
	// attempt 2: paid
	// replayed: attempt 2: paid
}

// A service that holds order 42 calls another that also locks order 42.
// Use TLS and authentication, and do not let a handler return the callee's rejection unchanged.
func ExampleNewClientInterceptor() {
	ctx := context.Background()
	backend := core.Local()
	caller, callee := newLocks(backend), newLocks(backend)
	defer caller.Close(ctx)
	defer callee.Close(ctx)

	secret := connectlock.WithOwnerSecret([]byte("at least 16 bytes, the same on both ends"))
	key := connectlock.Named("order", connectlock.Field("value"))
	service := serveOrders(connectlock.NewInterceptor(key, connectlock.WithLocker(callee), secret))
	defer service.Close()
	client := service.client("Pay", connect.WithInterceptors(connectlock.NewClientInterceptor(secret)))

	err := core.Do(ctx, caller, "order:42", func(ctx context.Context) error {
		resp, err := client.CallUnary(ctx, connect.NewRequest(wrapperspb.String("42")))
		if err == nil {
			fmt.Println(resp.Msg.Value)
		}
		return err
	})
	fmt.Println(err)
	// Output:
	// ran under order:42
	// <nil>
}

// Both ends get the same secret. See NewClientInterceptor for a complete example.
func ExampleWithOwnerSecret() {
	secret := connectlock.WithOwnerSecret([]byte("at least 16 bytes, the same on both ends"))
	order := connectlock.Named("order", connectlock.Field("order.id")) // the key that the caller holds

	_ = connect.WithInterceptors(connectlock.NewInterceptor(order, secret)) // callee
	_ = connect.WithInterceptors(connectlock.NewClientInterceptor(secret))  // caller
	// Output:
}
