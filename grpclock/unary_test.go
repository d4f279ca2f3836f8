package grpclock_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

var byOrder = grpclock.Field("order.id")

// blockingHandler reports each start and then blocks until release is closed.
func blockingHandler() (h handlers, started chan struct{}, release chan struct{}) {
	started, release = make(chan struct{}, 100), make(chan struct{})
	h.unary = func(context.Context, *dynamicpb.Message) error {
		started <- struct{}{}
		<-release
		return nil
	}
	return h, started, release
}

// callInBackground makes a call and returns a channel with its error.
func callInBackground(call func() error) <-chan error {
	done := make(chan error, 1)
	go func() { done <- call() }()
	return done
}

// wantFree waits until key is free.
func wantFree(t testing.TB, locks *core.Locks, key string) {
	t.Helper()
	testwait.Until(t, key+" is free", func() bool {
		info, err := locks.Inspect(context.Background(), key)
		return err == nil && !info.Held && !info.Completed
	})
}

// Calls without a key must not share one lock.
func TestUnary_InvalidKey(t *testing.T) {
	ran := false
	s := startShop(t, handlers{unary: func(context.Context, *dynamicpb.Message) error { ran = true; return nil }},
		grpclock.Join(byOrder, grpclock.Metadata("tenant")), grpclock.WithLocker(locktest.New(t)))
	for text, call := range map[string]func() error{
		`field "order.id" is missing or empty`:  func() error { return s.call(withMetadata("tenant", "1"), methodPay, `{}`) },
		`metadata "tenant" is missing or empty`: func() error { return s.call(context.Background(), methodPay, order("1")) },
		"the key is longer than 4096 bytes": func() error {
			return s.call(withMetadata("tenant", strings.Repeat("7", 5000)), methodPay, order("1"))
		},
		`metadata "tenant" is given more than once with different values`: func() error {
			return s.call(withMetadata("tenant", "1", "tenant", "2"), methodPay, order("1"))
		},
	} {
		err := call()
		wantStatus(t, err, codes.InvalidArgument, grpclock.ReasonInvalidKey)
		if status.Convert(err).Message() != text {
			t.Errorf("message is %q, want %q", status.Convert(err).Message(), text)
		}
	}
	if ran {
		t.Fatal("the handler ran")
	}
}

func TestUnary_RejectionStatuses(t *testing.T) {
	failing := func(err error) core.LockerFunc {
		return func(context.Context, string, ...core.Option) (*core.Lease, error) { return nil, err }
	}
	for name, c := range map[string]struct {
		locker core.Locker
		key    grpclock.KeyFunc
		code   codes.Code
		reason string
		delay  time.Duration // -1: no RetryInfo
		push   string
		logged bool
	}{
		"busy": {locker: failing(&core.NotAcquiredError{Key: "k", RetryAfter: 20 * time.Second}),
			code: codes.Aborted, reason: grpclock.ReasonBusy, delay: 700 * time.Millisecond, push: "700"},
		"busy, nearly over": {locker: failing(&core.NotAcquiredError{Key: "k", RetryAfter: 1500 * time.Microsecond}),
			code: codes.Aborted, reason: grpclock.ReasonBusy, delay: 1500 * time.Microsecond, push: "2"},
		"busy, unknown": {locker: failing(&core.NotAcquiredError{Key: "k"}),
			code: codes.Aborted, reason: grpclock.ReasonBusy, delay: 700 * time.Millisecond, push: "700"},
		"completed": {locker: failing(&core.NotAcquiredError{Key: "k", Completed: true, RetryAfter: 4321 * time.Millisecond}),
			code: codes.AlreadyExists, reason: grpclock.ReasonCompleted, delay: 4321 * time.Millisecond},
		"redis down": {locker: failing(fmt.Errorf("%w: dial tcp: secret-host", core.ErrUnavailable)),
			code: codes.Unavailable, reason: grpclock.ReasonUnavailable, delay: 700 * time.Millisecond},
		"closed": {locker: failing(core.ErrClosed),
			code: codes.Unavailable, reason: grpclock.ReasonUnavailable, delay: 700 * time.Millisecond},
		"too many waiters": {locker: failing(core.ErrTooManyWaiters),
			code: codes.Unavailable, reason: grpclock.ReasonUnavailable, delay: 700 * time.Millisecond},
		"conflict":       {locker: failing(core.ErrConflict), code: codes.Internal, reason: grpclock.ReasonMisuse, delay: -1, logged: true},
		"invalid option": {locker: failing(core.ErrInvalidOption), code: codes.Internal, reason: grpclock.ReasonMisuse, delay: -1, logged: true},
		"undeclared field": {key: grpclock.Field("order.number.x"), locker: failing(nil),
			code: codes.Internal, reason: grpclock.ReasonMisuse, delay: -1, logged: true},
		"custom key fails": {key: func(context.Context, any) (string, error) { return "", errors.New("secret-host") }, locker: failing(nil),
			code: codes.InvalidArgument, reason: grpclock.ReasonInvalidKey, delay: -1},
		"custom key is empty": {key: func(context.Context, any) (string, error) { return "", nil }, locker: failing(nil),
			code: codes.InvalidArgument, reason: grpclock.ReasonInvalidKey, delay: -1},
		"no locker": {code: codes.Internal, reason: grpclock.ReasonMisuse, delay: -1, logged: true},
	} {
		t.Run(name, func(t *testing.T) {
			log := logtest.Capture(t)
			opts := []grpclock.Option{grpclock.WithRetryAfter(700 * time.Millisecond)}
			if c.locker != nil {
				opts = append(opts, grpclock.WithLocker(c.locker))
			}
			if c.key == nil {
				c.key = byOrder
			}
			ran := false
			s := startShop(t, handlers{unary: func(context.Context, *dynamicpb.Message) error { ran = true; return nil }}, c.key, opts...)
			var header, trailer metadata.MD
			err := s.call(context.Background(), methodPay, order("42"), grpc.Header(&header), grpc.Trailer(&trailer))
			wantStatus(t, err, c.code, c.reason)
			if retryInfo(err) != c.delay {
				t.Errorf("RetryInfo is %v, want %v", retryInfo(err), c.delay)
			}
			if got := strings.Join(trailer.Get("grpc-retry-pushback-ms"), ","); got != c.push {
				t.Errorf("pushback is %q, want %q", got, c.push)
			}
			if strings.Contains(fmt.Sprint(status.Convert(err).Proto(), header, trailer), "secret-host") {
				t.Errorf("the status shows what failed: %v", err)
			}
			if ran {
				t.Error("the handler ran")
			}
			if strings.Contains(log.String(), "level=ERROR") != c.logged { // an outage is logged as a warning
				t.Errorf("log is %q", log.String())
			}
		})
	}
}

// Outer interceptors can match the cause, and wrapping the error reveals nothing to the client.
func TestUnary_RejectionWrapsCoreError(t *testing.T) {
	var seen error
	outer := func(ctx context.Context, req any, info *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
		_, seen = h(ctx, req)
		return nil, fmt.Errorf("outer: %w", seen)
	}
	locker := core.LockerFunc(func(context.Context, string, ...core.Option) (*core.Lease, error) {
		return nil, &core.NotAcquiredError{Key: "secret-key"}
	})
	s := startServer(t, handlers{}, []grpc.ServerOption{grpc.ChainUnaryInterceptor(outer,
		grpclock.UnaryServerInterceptor(byOrder, grpclock.WithLocker(locker)))})
	err := s.call(context.Background(), methodPay, order("42"))
	wantStatus(t, err, codes.Aborted, grpclock.ReasonBusy)
	if strings.Contains(err.Error(), "secret-key") {
		t.Errorf("the client sees the key: %v", err)
	}
	var held *core.NotAcquiredError
	if !errors.Is(seen, core.ErrNotAcquired) || !errors.As(seen, &held) || held.Key != "secret-key" {
		t.Errorf("%v is not a NotAcquiredError", seen)
	}
}

// The lock is released even if the handler clears the key in its request.
func TestUnary_HandlerModifiesRequest(t *testing.T) {
	locks := locktest.New(t)
	s := startShop(t, handlers{unary: func(_ context.Context, req *dynamicpb.Message) error {
		req.Range(func(fd protoreflect.FieldDescriptor, _ protoreflect.Value) bool { req.Clear(fd); return true })
		return nil
	}}, byOrder, grpclock.WithLocker(locks))
	for range 2 {
		if err := s.call(context.Background(), methodPay, order("42")); err != nil {
			t.Fatal(err)
		}
	}
	wantFree(t, locks, "order.id:42")
}

func TestWithSuccess_AcceptsError(t *testing.T) {
	declined := status.Error(codes.FailedPrecondition, "declined")
	s := startShop(t, handlers{unary: func(_ context.Context, req *dynamicpb.Message) error { return declined }},
		byOrder, grpclock.WithLocker(locktest.New(t)), grpclock.WithCooldown(time.Hour),
		grpclock.WithSuccess(func(ctx context.Context, resp any, err error) bool {
			method, _ := grpc.Method(ctx)
			return method == methodPay && status.Code(err) == codes.FailedPrecondition
		}))
	wantStatus(t, s.call(context.Background(), methodCancel, order("42")), codes.FailedPrecondition, "")
	wantStatus(t, s.call(context.Background(), methodPay, order("42")), codes.FailedPrecondition, "")
	wantStatus(t, s.call(context.Background(), methodPay, order("42")), codes.AlreadyExists, grpclock.ReasonCompleted)
}

// Without a secret, no metadata makes a client the holder.
func TestUnary_IgnoresOwnerWithoutSecret(t *testing.T) {
	h, started, release := blockingHandler()
	locks := locktest.New(t)
	s := startShop(t, h, byOrder, grpclock.WithLocker(locks))
	done := callInBackground(func() error { return s.call(context.Background(), methodPay, order("42")) })
	await(t, started, "the start")
	ctx := withMetadata("latchkit-owner", strings.Repeat("0", 32), "latchkit-fence", "9", "x-latchkit-owner", "1")
	wantStatus(t, s.call(ctx, methodPay, order("42")), codes.Aborted, grpclock.ReasonBusy)
	close(release)
	if err := await(t, done, "the response"); err != nil {
		t.Fatal(err)
	}
}

func TestUnary_DeadlineWhileWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := locktest.New(t)
		holdKey(t, locks, "order.id:42")
		intercept := grpclock.UnaryServerInterceptor(byOrder, grpclock.WithLocker(locks), grpclock.WithAcquire(core.WithWait(core.Forever)))

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := intercept(ctx, payRequest(t, shopProto, order("42")), &grpc.UnaryServerInfo{FullMethod: methodPay},
			func(context.Context, any) (any, error) { return nil, errors.New("the handler ran") })

		wantStatus(t, err, codes.DeadlineExceeded, grpclock.ReasonWaitEnded)
		if !errors.Is(err, core.ErrNotAcquired) || !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("%v must match ErrNotAcquired and DeadlineExceeded", err)
		}
	})
}

func TestNamed_SharesLockAcrossMethods(t *testing.T) {
	locks := locktest.New(t)
	h, started, release := blockingHandler()
	byMethod := grpclock.PerMethod(map[string]grpclock.KeyFunc{
		methodPay:    grpclock.Named("order", byOrder),
		methodCancel: grpclock.Named("order", grpclock.Field("card")),
	})
	s := startShop(t, h, byMethod, grpclock.WithLocker(locks))
	done := callInBackground(func() error { return s.call(context.Background(), methodPay, order("42")) })
	await(t, started, "the start")
	wantStatus(t, s.call(context.Background(), methodCancel, `{"card":"42"}`), codes.Aborted, grpclock.ReasonBusy)
	close(release)
	if err := await(t, done, "the response"); err != nil {
		t.Fatal(err)
	}
}

func TestWithMethods_OthersAreNotLocked(t *testing.T) {
	none := core.LockerFunc(func(context.Context, string, ...core.Option) (*core.Lease, error) {
		return nil, core.ErrClosed
	})
	for name, s := range map[string]*shop{
		"WithMethods": startShop(t, handlers{}, byOrder, grpclock.WithLocker(none), grpclock.WithMethods(methodPay)),
		"PerMethod": startShop(t, handlers{}, grpclock.Named("o", grpclock.PerMethod(map[string]grpclock.KeyFunc{methodPay: byOrder})),
			grpclock.WithLocker(none)),
	} {
		t.Run(name, func(t *testing.T) {
			wantStatus(t, s.call(context.Background(), methodPay, order("1")), codes.Unavailable, "")
			if err := s.call(context.Background(), methodCancel, `{}`); err != nil {
				t.Fatal(err)
			}
			if err := waitForEnd(s.openFollow(context.Background())); err != nil {
				t.Fatal(err)
			}
		})
	}
}

func TestUnary_LeaseLost(t *testing.T) {
	for name, c := range map[string]struct {
		result func(ctx context.Context) error
		code   codes.Code
		reason string
	}{
		"its context's error": {func(ctx context.Context) error { return ctx.Err() }, codes.Aborted, grpclock.ReasonLeaseLost},
		"the cause":           {context.Cause, codes.Aborted, grpclock.ReasonLeaseLost},
		"a status of it": {func(ctx context.Context) error { return status.FromContextError(ctx.Err()).Err() },
			codes.Aborted, grpclock.ReasonLeaseLost},
		"another error": {func(context.Context) error { return status.Error(codes.NotFound, "") }, codes.NotFound, ""},
		"done":          {func(context.Context) error { return nil }, codes.OK, ""},
	} {
		t.Run(name, func(t *testing.T) {
			locks := locktest.New(t)
			s := startShop(t, handlers{unary: func(ctx context.Context, _ *dynamicpb.Message) error {
				_ = locks.ForceRelease(t.Context(), "order.id:42")
				<-ctx.Done()
				if !errors.Is(context.Cause(ctx), core.ErrLost) {
					t.Errorf("the cause is %v", context.Cause(ctx))
				}
				return c.result(ctx)
			}}, byOrder, grpclock.WithLocker(locks), grpclock.WithCooldown(time.Hour))
			for range 2 { // there is no cooldown
				err := s.call(context.Background(), methodPay, order("42"))
				if c.code != codes.OK || err != nil {
					wantStatus(t, err, c.code, c.reason)
				}
				wantFree(t, locks, "order.id:42")
			}
		})
	}
}

// The handler's context has the lease and keeps the values of the call.
func TestUnary_ContextHasLease(t *testing.T) {
	s := startShop(t, handlers{unary: func(ctx context.Context, _ *dynamicpb.Message) error {
		lease, ok := core.FromContext(ctx)
		if !ok || lease.Key() != "order.id:42" || lease.Fence() == 0 {
			t.Errorf("lease is %v", lease)
		}
		if method, _ := grpc.Method(ctx); method != methodPay {
			t.Errorf("method is %q", method)
		}
		return nil
	}}, byOrder, grpclock.WithLocker(locktest.New(t)))
	if err := s.call(context.Background(), methodPay, order("42")); err != nil {
		t.Fatal(err)
	}
}

// An error that counts as a success is replayed like a response.
func TestWithReplay_Status(t *testing.T) {
	runs := 0
	declined := status.Error(codes.FailedPrecondition, "declined")
	s := startShop(t, handlers{unary: func(context.Context, *dynamicpb.Message) error { runs++; return declined }}, byOrder,
		grpclock.WithLocker(locktest.New(t)), grpclock.WithReplay(time.Hour), waitForLock,
		grpclock.WithSuccess(func(_ context.Context, _ any, err error) bool {
			return err == nil || status.Code(err) == codes.FailedPrecondition
		}))
	for range 2 {
		if err := s.call(context.Background(), methodPay, order("42")); !errors.Is(err, declined) || runs != 1 {
			t.Errorf("%v after %d runs", err, runs)
		}
	}
}

// Setting metadata after the client has left must not fail, or the retry would pay again.
func TestWithReplay_ClientDisconnects(t *testing.T) {
	ctx, hangUp := context.WithCancel(context.Background())
	runs, handlerErr := 0, make(chan error, 1)
	var call context.Context // ends when the server knows that the client has gone
	outer := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
		call = ctx
		return h(ctx, req)
	}
	s := startServer(t, handlers{unary: func(ctx context.Context, _ *dynamicpb.Message) error {
		if runs++; runs > 1 {
			return nil
		}
		hangUp()
		<-call.Done()
		location := metadata.Pairs("location", "/orders/42")
		for end := time.Now().Add(5 * time.Second); grpc.SetHeader(call, location) == nil && time.Now().Before(end); {
			time.Sleep(time.Millisecond) // the transport ends a moment later
		}
		err := errors.Join(grpc.SetHeader(ctx, location), grpc.SendHeader(ctx, location), grpc.SetTrailer(ctx, location))
		handlerErr <- err
		return err
	}}, []grpc.ServerOption{grpc.ChainUnaryInterceptor(outer,
		grpclock.UnaryServerInterceptor(byOrder, grpclock.WithLocker(locktest.New(t)), grpclock.WithReplay(time.Hour)))})
	wantStatus(t, s.call(ctx, methodPay, order("42")), codes.Canceled, "")
	if err := await(t, handlerErr, "the handler's end"); err != nil {
		t.Errorf("setting metadata failed: %v", err)
	}
	testwait.Until(t, "the response", func() bool { return s.call(context.Background(), methodPay, order("42")) == nil })
	if runs != 1 {
		t.Errorf("paid %d times", runs)
	}
}

func TestWithReplay_OtherMessage(t *testing.T) {
	s := startShop(t, handlers{}, byOrder, grpclock.WithLocker(locktest.New(t)), grpclock.WithReplay(time.Hour))
	if err := s.call(context.Background(), methodPay, `{"order":{"id":"42"},"card":"1"}`); err != nil {
		t.Fatal(err)
	}
	wantStatus(t, s.call(context.Background(), methodPay, `{"order":{"id":"42"},"card":"2"}`), codes.InvalidArgument, grpclock.ReasonMismatch)
}

func TestWithReplay_StreamIsCompleted(t *testing.T) {
	s := startShop(t, handlers{stream: receive}, byOrder, grpclock.WithLocker(locktest.New(t)), grpclock.WithReplay(time.Hour))
	if err := waitForEnd(s.openFollow(context.Background(), order("42"))); err != nil {
		t.Fatal(err)
	}
	wantStatus(t, waitForEnd(s.openFollow(context.Background(), order("42"))), codes.AlreadyExists, grpclock.ReasonCompleted)
}
