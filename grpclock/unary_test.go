package grpclock_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/grpclock"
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
			t.Fatalf("got %v, want an error that matches ErrNotAcquired and DeadlineExceeded", err)
		}
	})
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

// The handler's context has the lease and keeps the values of the call.
func TestUnary_ContextHasLease(t *testing.T) {
	s := startShop(t, handlers{unary: func(ctx context.Context, _ *dynamicpb.Message) error {
		lease, ok := core.FromContext(ctx)
		if !ok || lease.Key() != "order.id:42" || lease.Fence() == 0 {
			t.Errorf("the lease is %v, want one on order.id:42 with a fencing token", lease)
		}
		if method, _ := grpc.Method(ctx); method != methodPay {
			t.Errorf("the method is %q, want %q", method, methodPay)
		}
		return nil
	}}, byOrder, grpclock.WithLocker(locktest.New(t)))
	if err := s.call(context.Background(), methodPay, order("42")); err != nil {
		t.Fatal(err)
	}
}
