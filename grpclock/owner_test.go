package grpclock_test

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

var (
	secret      = []byte("a secret that both ends know")
	otherSecret = []byte("a different secret than that")
)

// secretOptions returns the option for secret, or none if it is nil.
func secretOptions(secret []byte) (opts []grpclock.Option) {
	if secret != nil {
		opts = append(opts, grpclock.WithOwnerSecret(secret))
	}
	return opts
}

// clientInterceptors returns the dial options of a client with the secret.
func clientInterceptors(secret []byte) []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithChainUnaryInterceptor(grpclock.UnaryClientInterceptor(secretOptions(secret)...)),
		grpc.WithChainStreamInterceptor(grpclock.StreamClientInterceptor(secretOptions(secret)...)),
	}
}

// startInstance starts a shop with its own engine, as if it ran in another process.
func startInstance(t *testing.T, backend core.Backend, h handlers, serverSecret, callerSecret []byte, opts ...grpclock.Option) *shop {
	t.Helper()
	opts = slices.Concat(secretOptions(serverSecret), opts, []grpclock.Option{grpclock.WithLocker(newEngine(t, backend))})
	return startServer(t, h, []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(grpclock.UnaryServerInterceptor(byOrder, opts...)),
		grpc.ChainStreamInterceptor(grpclock.StreamServerInterceptor(byOrder, opts...)),
	}, clientInterceptors(callerSecret)...)
}

func newEngine(t *testing.T, backend core.Backend) *core.Locks {
	t.Helper()
	locks, err := core.New(backend)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel() // do not wait for leases that a failed test left behind
		_ = locks.Close(ctx)
	})
	return locks
}

// tokenFor returns the owner token of a call of method under lease.
func tokenFor(t *testing.T, lease *core.Lease, secret []byte, method string) (token string) {
	t.Helper()
	intercept := grpclock.UnaryClientInterceptor(grpclock.WithOwnerSecret(secret))
	err := intercept(lease.Context(), method, nil, nil, nil, func(ctx context.Context, _ string, _, _ any, _ *grpc.ClientConn, _ ...grpc.CallOption) error {
		out, _ := metadata.FromOutgoingContext(ctx)
		if len(out["latchkit-owner"]) != 1 {
			t.Fatalf("the outgoing metadata is %v, want one value for latchkit-owner", out)
		}
		token = out["latchkit-owner"][0]
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// A service that holds order 42 calls another that locks order 42.
func TestOwnerTokens_CalleeSharesLock(t *testing.T) {
	redis := redistest.Start(t)
	for name, c := range map[string]struct {
		caller, callee []byte
		shared         bool
	}{
		"both ends know the secret": {secret, secret, true},
		"only the caller":           {secret, nil, false},
		"only the callee":           {nil, secret, false},
		"neither":                   {nil, nil, false},
		"different secrets":         {secret, otherSecret, false},
	} {
		t.Run(name, func(t *testing.T) {
			backend := core.Redis(redis.Client())
			observer := newEngine(t, backend)
			var fence atomic.Int64 // the caller's
			checkSharedLock := func(ctx context.Context) error {
				lease, _ := core.FromContext(ctx)
				info, err := observer.Inspect(ctx, "order.id:42")
				if err != nil || len(info.Holders) != 2 || lease.Fence() != fence.Load() {
					t.Errorf("fence %d, the caller's is %d; the backend has %+v, %v; want the same fence and 2 holders",
						lease.Fence(), fence.Load(), info, err)
				}
				return nil
			}
			warehouse := startInstance(t, backend, handlers{
				unary: func(ctx context.Context, _ *dynamicpb.Message) error { return checkSharedLock(ctx) },
				stream: func(ss grpc.ServerStream) error {
					if err := receive(ss); err != nil {
						return err
					}
					return checkSharedLock(ss.Context())
				},
			}, c.callee, c.caller)
			front := startInstance(t, backend, handlers{unary: func(ctx context.Context, _ *dynamicpb.Message) error {
				lease, _ := core.FromContext(ctx)
				fence.Store(lease.Fence())
				for kind, err := range map[string]error{
					"unary":  warehouse.call(ctx, methodPay, order("42")),
					"stream": waitForEnd(warehouse.openFollow(ctx, order("42"))),
				} {
					if c.shared && err != nil {
						t.Errorf("the %s call failed with %v, want it to share the caller's lock", kind, err)
					} else if !c.shared {
						wantStatus(t, err, codes.Aborted, grpclock.ReasonBusy)
					}
				}
				return nil
			}}, nil, nil)
			if err := front.call(t.Context(), methodPay, order("42")); err != nil {
				t.Error(err)
			}
			wantFree(t, observer, "order.id:42")
		})
	}
}

// The last service locks with the core API in a method that is not locked itself.
func TestOwnerTokens_ChainOfThree(t *testing.T) {
	backend := core.Redis(redistest.Start(t).Client())
	third := newEngine(t, backend)
	lockWithCoreAPI := func(ctx context.Context) error {
		lease, err := third.Acquire(ctx, "order.id:42")
		if err != nil {
			return err
		}
		return lease.Release(ctx)
	}
	last := startInstance(t, backend, handlers{
		unary:  func(ctx context.Context, _ *dynamicpb.Message) error { return lockWithCoreAPI(ctx) },
		stream: func(ss grpc.ServerStream) error { return lockWithCoreAPI(ss.Context()) },
	}, secret, secret, grpclock.WithMethods(methodCancel))
	middle := startInstance(t, backend, handlers{unary: func(ctx context.Context, _ *dynamicpb.Message) error {
		if err := waitForEnd(last.openFollow(ctx)); err != nil {
			t.Errorf("stream: %v", err)
		}
		return last.call(ctx, methodPay, order("42"))
	}}, secret, secret)
	front := startInstance(t, backend, handlers{unary: func(ctx context.Context, _ *dynamicpb.Message) error {
		return middle.call(ctx, methodPay, order("42"))
	}}, nil, nil)
	if err := front.call(t.Context(), methodPay, order("42")); err != nil {
		t.Error(err)
	}
	wantFree(t, third, "order.id:42")
}

// A token that is invalid or meant for another call is ignored and counted.
func TestOwnerTokens_Invalid(t *testing.T) {
	backend := core.Redis(redistest.Start(t).Client())
	caller := newEngine(t, backend)
	s := startInstance(t, backend, handlers{unary: func(ctx context.Context, _ *dynamicpb.Message) error {
		if tokens := metadata.ValueFromIncomingContext(ctx, "latchkit-owner"); len(tokens) > 0 {
			t.Errorf("the handler sees the owner tokens %q, want none, because it might forward them", tokens)
		}
		return nil
	}}, secret, nil)
	acquire := func(key string) *core.Lease {
		lease, err := caller.Acquire(t.Context(), key)
		if err != nil {
			t.Fatal(err)
		}
		return lease
	}
	lease, other := acquire("order.id:42"), acquire("order.id:43")
	genuine := tokenFor(t, lease, secret, methodPay)
	unbound, err := lease.Export(secret, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	var many []string
	for range 1000 {
		many = append(many, "latchkit-owner", "x")
	}
	for name, c := range map[string]struct {
		metadata        []string
		forged, foreign int64
	}{
		"nothing":            {nil, 0, 0},
		"an owner":           {[]string{"latchkit-owner", lease.Owner()}, 1, 0},
		"cut off":            {[]string{"latchkit-owner", genuine[1:]}, 1, 0},
		"other secret":       {[]string{"latchkit-owner", tokenFor(t, lease, otherSecret, methodPay)}, 1, 0},
		"for another method": {[]string{"latchkit-owner", tokenFor(t, lease, secret, methodCancel)}, 1, 0},
		"for no method":      {[]string{"latchkit-owner", unbound}, 1, 0},
		"of another key":     {[]string{"latchkit-owner", tokenFor(t, other, secret, methodPay)}, 0, 1},
		"too many":           {many, 256, 0},
	} {
		before := core.OwnerTokens()
		wantStatus(t, s.call(withMetadata(c.metadata...), methodPay, order("42")), codes.Aborted, grpclock.ReasonBusy)
		after := core.OwnerTokens()
		if got := [...]int64{after.Forged - before.Forged, after.Foreign - before.Foreign}; got != [...]int64{c.forged, c.foreign} {
			t.Errorf("%s: counted %v forged and foreign tokens, want [%d %d]", name, got, c.forged, c.foreign)
		}
	}
	token := withMetadata("latchkit-owner", genuine)
	if err := s.call(token, methodPay, order("42")); err != nil {
		t.Errorf("a genuine one: %v", err)
	}
	if err := lease.Release(t.Context()); err != nil {
		t.Error(err)
	}
	wantStatus(t, s.call(token, methodPay, order("42")), codes.Unavailable, grpclock.ReasonUnavailable) // the caller has released the lock
	if err := other.Release(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestOwnerTokens_RejectionIsLoggedOnce(t *testing.T) {
	for name, c := range map[string]struct {
		calleeSecret []byte
		hint         string // empty if nothing is to be logged
	}{
		"same secret":  {secret, ""},
		"other secret": {otherSecret, "the same WithOwnerSecret"},
		"no secret":    {nil, "has no WithOwnerSecret"},
	} {
		t.Run(name, func(t *testing.T) {
			backend := core.Local()
			callee := startInstance(t, backend, handlers{}, c.calleeSecret, nil)
			lease, err := newEngine(t, backend).Acquire(t.Context(), "order.id:42")
			if err != nil {
				t.Fatal(err)
			}
			defer lease.Release(t.Context())
			token := tokenFor(t, lease, secret, methodPay)

			log := logtest.Capture(t)
			for range 20 {
				_ = callee.call(withMetadata("latchkit-owner", token), methodPay, order("42"))
			}

			text := log.String()
			switch {
			case c.hint == "" && text != "":
				t.Errorf("a valid token: the log is %q, want nothing", text)
			case c.hint != "" && (strings.Count(text, "owner token rejected") != 1 || !strings.Contains(text, c.hint)):
				t.Errorf("want one line with %q, got: %s", c.hint, text)
			case strings.Contains(text, token):
				t.Errorf("the log is %q, want it without the token", text)
			}
		})
	}
}
