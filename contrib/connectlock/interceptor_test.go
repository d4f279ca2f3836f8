package connectlock_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/latchkit/latchkit/contrib/connectlock"
	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
)

func succeed(context.Context, *request) (*response, error) { return newResponse("paid"), nil }

// A stream handler gets its context before the first message is received.
func TestStream_ContextFollowsLease(t *testing.T) {
	t.Parallel()
	locks := locktest.New(t)
	s := startShop(t)
	s.handleUpload(methodPay, func(ctx context.Context, in *clientStream) (*response, error) {
		child, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		if _, ok := core.FromContext(ctx); ok {
			t.Error("there is a lease before the first message")
		}

		in.Receive()
		if lease, ok := core.FromContext(child); !ok || lease.Key() != "order:42" {
			t.Errorf("the lease is %v, want one on order:42", lease)
		}
		if err := core.Do(ctx, locks, "order:42", func(context.Context) error { return nil }); err != nil {
			t.Errorf("the context is not reentrant: %v", err)
		}

		_ = locks.ForceRelease(t.Context(), "order:42")
		<-child.Done()
		if !errors.Is(context.Cause(ctx), core.ErrLost) || !errors.Is(context.Cause(child), core.ErrLost) {
			t.Errorf("the causes are %v and %v, want ErrLost for both", context.Cause(ctx), context.Cause(child))
		}
		return nil, ctx.Err()
	}, connectlock.NewInterceptor(byOrder, connectlock.WithLocker(locks)))

	wantRejection(t, upload(s.client(methodPay).CallClientStream(t.Context()), "42"), connect.CodeAborted, connectlock.ReasonLeaseLost)
}

func TestStream_HandlerIgnoresErr(t *testing.T) {
	t.Parallel()
	locks := locktest.New(t)
	holdKey(t, locks, "order:7")
	var received atomic.Int32
	s := startShop(t)
	s.handleUpload(methodPay, func(ctx context.Context, in *clientStream) (*response, error) {
		for in.Receive() {
			received.Add(1)
		}
		if ctx.Err() == nil {
			t.Error("the context of a rejected stream has not ended")
		}
		return newResponse("done"), nil
	}, connectlock.NewInterceptor(byOrder, connectlock.WithLocker(locks), connectlock.WithReplay(time.Hour)))

	for protocolName, protocol := range protocols {
		for name, c := range map[string]struct {
			ids      []string
			received int32
			code     connect.Code
			reason   string
		}{
			"busy":        {[]string{"7"}, 0, connect.CodeAborted, connectlock.ReasonBusy},
			"no message":  {nil, 0, connect.CodeInvalidArgument, connectlock.ReasonInvalidKey},
			"no key":      {[]string{""}, 0, connect.CodeInvalidArgument, connectlock.ReasonInvalidKey},
			"other order": {[]string{"42", "", "42", "43"}, 3, connect.CodeInvalidArgument, connectlock.ReasonInvalidKey},
		} {
			t.Run(protocolName+"/"+name, func(t *testing.T) {
				received.Store(0)
				wantRejection(t, upload(s.client(methodPay, protocol).CallClientStream(t.Context()), c.ids...), c.code, c.reason)
				if received.Load() != c.received {
					t.Errorf("the handler got %d messages, want %d", received.Load(), c.received)
				}
			})
		}
	}
}

func TestNewInterceptor_DoesNotLock(t *testing.T) {
	t.Parallel()
	closed := connectlock.WithLocker(core.LockerFunc(func(context.Context, string, ...core.Option) (*core.Lease, error) {
		return nil, core.ErrClosed
	}))
	lock := connectlock.NewInterceptor(byOrder, closed)

	s := startShop(t)
	s.handleUnary(methodPay, succeed, lock)
	s.handleUnary("/grpc.health.v1.Health/Check", succeed, lock)
	s.handleUnary("/shop.Orders/List", succeed, connectlock.NewInterceptor(byOrder, closed, connectlock.WithMethods(methodPay)))
	s.handleUnary("/shop.Orders/Get", succeed,
		connectlock.NewInterceptor(connectlock.PerMethod(map[string]connectlock.KeyFunc{methodPay: byOrder}), closed))
	s.handleUnary("/shop.Orders/Ping", succeed)

	for name, client := range map[string]*connect.Client[message, message]{
		"a health check":          s.client("/grpc.health.v1.Health/Check"),
		"not in WithMethods":      s.client("/shop.Orders/List"),
		"not in PerMethod":        s.client("/shop.Orders/Get"),
		"interceptor on a client": s.client("/shop.Orders/Ping", connect.WithInterceptors(lock)),
	} {
		if _, err := client.CallUnary(t.Context(), newRequest("42")); err != nil {
			t.Errorf("%s: the call failed with %v, want it to pass without a lock", name, err)
		}
	}
	_, err := s.client(methodPay).CallUnary(t.Context(), newRequest("42"))
	wantRejection(t, err, connect.CodeUnavailable, connectlock.ReasonUnavailable)
}

func TestOwnerTokens(t *testing.T) {
	t.Parallel()
	backend := core.Local()
	caller, callee := newLocks(backend), newLocks(backend)
	t.Cleanup(func() { _ = errors.Join(caller.Close(context.Background()), callee.Close(context.Background())) })
	held := holdKey(t, caller, "order:42")

	secret := connectlock.WithOwnerSecret([]byte("a secret that both ends know"))
	lock := connectlock.NewInterceptor(byOrder, connectlock.WithLocker(callee), secret)
	check := func(ctx context.Context, tokens []string) (*response, error) {
		if lease, _ := core.FromContext(ctx); lease.Fence() != held.Fence() || tokens != nil {
			t.Errorf("the handler has the fence %d, want %d; it sees the tokens %q", lease.Fence(), held.Fence(), tokens)
		}
		return newResponse(""), nil
	}
	s := startShop(t)
	s.handleUnary(methodPay, func(ctx context.Context, req *request) (*response, error) {
		return check(ctx, req.Header().Values("Latchkit-Owner"))
	}, lock)
	s.handleUpload("/shop.Uploads/Add", func(ctx context.Context, in *clientStream) (*response, error) {
		in.Receive()
		return check(ctx, in.RequestHeader().Values("Latchkit-Owner"))
	}, lock)

	sendsTokens := connect.WithInterceptors(connectlock.NewClientInterceptor(secret))
	if err := upload(s.client("/shop.Uploads/Add", sendsTokens).CallClientStream(held.Context()), "42"); err != nil {
		t.Errorf("stream: %v", err)
	}
	req := newRequest("42")
	if _, err := s.client(methodPay, sendsTokens).CallUnary(held.Context(), req); err != nil {
		t.Errorf("unary: %v", err)
	}

	// The same request, sent without the lease, must not carry the earlier token.
	_, err := s.client(methodPay, sendsTokens).CallUnary(t.Context(), req)
	wantRejection(t, err, connect.CodeAborted, connectlock.ReasonBusy)
}
