package grpclock_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// holdKey holds key until the test ends.
func holdKey(t testing.TB, locks *core.Locks, key string) {
	t.Helper()
	lease, err := locks.Acquire(context.Background(), key)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = lease.Release(context.Background()) })
}

func TestStream_LocksAtFirstMessage(t *testing.T) {
	locks := locktest.New(t)
	received, release := make(chan error, 1), make(chan struct{})
	s := startShop(t, handlers{stream: func(ss grpc.ServerStream) error {
		if _, ok := core.FromContext(ss.Context()); ok {
			t.Error("locked before the first message")
		}
		for range 2 {
			if err := receive(ss); err != nil {
				return err
			}
			lease, ok := core.FromContext(ss.Context())
			if !ok || lease.Key() != "order.id:42" {
				t.Errorf("the lease is %v, want one on order.id:42", lease)
			}
		}
		received <- nil
		<-release
		return ss.SendMsg(&emptypb.Empty{})
	}}, byOrder, grpclock.WithLocker(locks))

	first := s.openFollow(context.Background(), order("42"), `{}`)
	await(t, received, "both messages")
	err := waitForEnd(s.openFollow(context.Background(), order("42")))
	wantStatus(t, err, codes.Aborted, grpclock.ReasonBusy)
	if retryInfo(err) != time.Second {
		t.Errorf("RetryInfo is %v, want 1s", retryInfo(err))
	}
	close(release)
	if err := waitForEnd(first); err != nil {
		t.Fatal(err)
	}
	wantFree(t, locks, "order.id:42")
}

// The handler must not see a message for an order that is not locked. A later message may omit the
// key or a part of it.
func TestStream_LaterMessageWithOtherKey(t *testing.T) {
	for name, key := range map[string]grpclock.KeyFunc{
		"order.id:42":                         byOrder,
		core.JoinKey("card:7", "order.id:42"): grpclock.Join(grpclock.Field("card"), byOrder),
	} {
		t.Run(name, func(t *testing.T) {
			locks := locktest.New(t)
			var received atomic.Int32
			s := startShop(t, handlers{stream: func(ss grpc.ServerStream) error {
				for receive(ss) == nil {
					received.Add(1)
				}
				return nil
			}}, key, grpclock.WithLocker(locks), grpclock.WithCooldown(time.Hour))
			cs := s.openFollow(context.Background(), `{"card":"7","order":{"id":"42"}}`, `{"card":"7"}`, order("42"), order("43"), order("42"))
			if err := cs.CloseSend(); err != nil {
				t.Fatal(err)
			}
			wantStatus(t, waitForEnd(cs), codes.InvalidArgument, grpclock.ReasonInvalidKey)
			if n := received.Load(); n != 3 {
				t.Errorf("the handler got %d messages, want 3", n)
			}
			wantFree(t, locks, name)
		})
	}
}

func TestStream_LaterMessageWithKeyError(t *testing.T) {
	log := logtest.Capture(t)
	customKey := func(ctx context.Context, req any) (string, error) {
		key, err := byOrder(ctx, req)
		if key == "order.id:43" {
			return "", errors.New("not the caller's order")
		}
		return key, err
	}
	var received atomic.Int32
	s := startShop(t, handlers{stream: func(ss grpc.ServerStream) error {
		for receive(ss) == nil {
			received.Add(1)
		}
		return nil
	}}, customKey, grpclock.WithLocker(locktest.New(t)))
	cs := s.openFollow(context.Background(), order("42"), `{"card":"7"}`, order("43"))
	if err := cs.CloseSend(); err != nil {
		t.Fatal(err)
	}
	wantStatus(t, waitForEnd(cs), codes.InvalidArgument, grpclock.ReasonInvalidKey)
	if n := received.Load(); n != 2 {
		t.Errorf("the handler got %d messages, want 2", n)
	}
	if !strings.Contains(log.String(), "not the caller's order") {
		t.Errorf("the log is %q, want the cause \"not the caller's order\" in it", log)
	}
}

func TestStream_LocksByMetadataBeforeHandler(t *testing.T) {
	tenant := grpclock.Metadata("tenant")
	for name, key := range map[string]grpclock.KeyFunc{
		"Metadata":  tenant,
		"Named":     grpclock.Named("t", tenant),
		"Join":      grpclock.Join(tenant, grpclock.Named("again", tenant)),
		"PerMethod": grpclock.PerMethod(map[string]grpclock.KeyFunc{methodFollow: tenant, methodPay: byOrder}),
	} {
		t.Run(name, func(t *testing.T) {
			locks := locktest.New(t)
			started, release := make(chan struct{}, 9), make(chan struct{})
			s := startShop(t, handlers{stream: func(ss grpc.ServerStream) error {
				if _, ok := core.FromContext(ss.Context()); !ok {
					t.Error("the handler runs unlocked")
				}
				started <- struct{}{}
				<-release
				return receive(ss)
			}}, key, grpclock.WithLocker(locks))
			first := s.openFollow(withMetadata("tenant", "7"))
			await(t, started, "the start")
			wantStatus(t, waitForEnd(s.openFollow(withMetadata("tenant", "7"))), codes.Aborted, grpclock.ReasonBusy)
			wantStatus(t, waitForEnd(s.openFollow(context.Background())), codes.InvalidArgument, grpclock.ReasonInvalidKey)
			close(release)
			if err := first.SendMsg(payRequest(t, shopProto, `{}`)); err != nil {
				t.Fatal(err)
			}
			if err := waitForEnd(first); err != nil || len(started) != 0 {
				t.Fatalf("the first stream ended with %v, and %d other handlers started; want no error and none", err, len(started))
			}
		})
	}
}

func TestStream_CustomKeyFuncGetsMessage(t *testing.T) {
	customKey := func(_ context.Context, req any) (string, error) {
		_ = req.(*dynamicpb.Message) // panics without one
		return "custom", nil
	}
	locks := locktest.New(t)
	holdKey(t, locks, "custom")
	s := startShop(t, handlers{stream: receive}, customKey, grpclock.WithLocker(locks))
	wantStatus(t, waitForEnd(s.openFollow(context.Background(), `{}`)), codes.Aborted, grpclock.ReasonBusy)
}

func TestStream_WithoutKey(t *testing.T) {
	got := make(chan error, 1)
	s := startShop(t, handlers{stream: func(ss grpc.ServerStream) error {
		got <- receive(ss)
		return nil
	}}, byOrder, grpclock.WithLocker(locktest.New(t)))
	wantStatus(t, waitForEnd(s.openFollow(context.Background(), `{}`)), codes.InvalidArgument, grpclock.ReasonInvalidKey)
	<-got

	cs := s.openFollow(context.Background())
	if err := cs.CloseSend(); err != nil {
		t.Fatal(err)
	}
	wantStatus(t, waitForEnd(cs), codes.InvalidArgument, grpclock.ReasonInvalidKey)
	if err := <-got; errors.Is(err, io.EOF) {
		t.Fatal("the handler got io.EOF and could have continued without a lock")
	}
}

// Without a message there is no key, so the handler runs without a lock, as documented.
func TestStream_HandlerThatNeverReceives(t *testing.T) {
	locks := locktest.New(t)
	holdKey(t, locks, "order.id:42")
	s := startShop(t, handlers{stream: func(ss grpc.ServerStream) error { return ss.SendMsg(&emptypb.Empty{}) }},
		byOrder, grpclock.WithLocker(locks))
	if err := waitForEnd(s.openFollow(context.Background(), order("42"))); err != nil {
		t.Fatal(err)
	}
}

// channelStream is a stream without a network. Its client sends by writing to messages.
type channelStream struct {
	grpc.ServerStream
	ctx      context.Context
	messages chan proto.Message
}

func (s channelStream) Context() context.Context { return s.ctx }

func (channelStream) SetTrailer(metadata.MD) {}

func (s channelStream) RecvMsg(m any) error {
	proto.Merge(m.(proto.Message), <-s.messages)
	return nil
}

// WithMaxHold frees the key of an idle stream, and later messages do not reach the handler.
func TestStream_IdleClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const maxHold, ttl = time.Minute, 10 * time.Second
		locks := locktest.New(t)
		intercept := grpclock.StreamServerInterceptor(byOrder, grpclock.WithLocker(locks),
			grpclock.WithAcquire(core.WithMaxHold(maxHold), core.WithTTL(ttl)))

		idle := channelStream{ctx: t.Context(), messages: make(chan proto.Message)}
		received := make(chan context.Context, 10)
		done := callInBackground(func() error {
			return intercept(nil, idle, &grpc.StreamServerInfo{FullMethod: methodFollow}, func(_ any, ss grpc.ServerStream) error {
				for {
					if err := receive(ss); err != nil {
						return err
					}
					received <- ss.Context()
				}
			})
		})

		start := time.Now()
		idle.messages <- payRequest(t, shopProto, order("42"))
		handlerCtx := await(t, received, "the first message")
		next, err := locks.Acquire(t.Context(), "order.id:42", core.WithWait(2*maxHold))
		if held := time.Since(start); err != nil || held < maxHold || held > maxHold+ttl {
			t.Errorf("the next caller got %v after %v, want the lock after %v to %v", err, held, maxHold, maxHold+ttl)
		}
		_ = next.Release(t.Context())
		await(t, handlerCtx.Done(), "the end of the handler's context")

		idle.messages <- payRequest(t, shopProto, order("42"))
		wantStatus(t, await(t, done, "the stream's end"), codes.Aborted, grpclock.ReasonLeaseLost)
		if len(received) > 0 {
			t.Error("the handler got the second message")
		}
	})
}

// Old versions of grpc-go also serve a method name without its leading slash.
func TestStream_MethodWithoutLeadingSlash(t *testing.T) {
	methods := grpclock.PerMethod(map[string]grpclock.KeyFunc{methodFollow: byOrder})
	for name, c := range map[string]struct {
		key    grpclock.KeyFunc
		option grpclock.Option
	}{
		"WithMethods":      {byOrder, grpclock.WithMethods(methodFollow)},
		"WithPerMethod":    {byOrder, grpclock.WithPerMethod()},
		"PerMethod":        {methods, nil},
		"PerMethod inside": {func(ctx context.Context, req any) (string, error) { return methods(ctx, req) }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			started, release := make(chan struct{}, 9), make(chan struct{})
			s := startShop(t, handlers{stream: func(ss grpc.ServerStream) error {
				if err := receive(ss); err != nil {
					return err
				}
				started <- struct{}{}
				<-release
				return nil
			}}, c.key, grpclock.WithLocker(locktest.New(t)), c.option)
			first := s.openFollow(context.Background(), order("42"))
			await(t, started, "the first")
			second := make(chan error, 1)
			go func() { second <- waitForEnd(s.openStream(context.Background(), methodFollow[1:], order("42"))) }()
			select {
			case <-started:
				t.Error("two handlers run concurrently")
			case <-second:
			}
			close(release)
			if err := waitForEnd(first); err != nil {
				t.Error(err)
			}
		})
	}
}

// countingLocker is a Locker that counts the calls of Acquire in progress.
type countingLocker struct {
	core.Locker
	inProgress atomic.Int32
}

func (w *countingLocker) Acquire(ctx context.Context, key string, opts ...core.Option) (*core.Lease, error) {
	w.inProgress.Add(1)
	defer w.inProgress.Add(-1)
	return w.Locker.Acquire(ctx, key, opts...)
}

// A handler may return while its receiving goroutine still waits for the lock. Nothing must leak.
func TestStream_HandlerReturnsWhileReceiverWaits(t *testing.T) {
	for name, ignoresContext := range map[string]bool{"wait is cancelled": false, "granted too late": true} {
		t.Run(name, func(t *testing.T) {
			engine := locktest.New(t)
			locks, granted := &countingLocker{Locker: engine}, make(chan struct{})
			locks.Locker = core.LockerFunc(func(ctx context.Context, key string, opts ...core.Option) (*core.Lease, error) {
				if ignoresContext { // a lock that is granted just as the handler returns
					<-granted
					ctx = context.WithoutCancel(ctx)
				}
				return engine.Acquire(ctx, key, opts...)
			})
			if !ignoresContext {
				holdKey(t, engine, "order.id:42")
			}
			got := make(chan error, 1)
			s := startShop(t, handlers{stream: func(ss grpc.ServerStream) error {
				go func() { got <- receive(ss) }()
				testwait.Until(t, "the receiver waits", func() bool { return locks.inProgress.Load() == 1 })
				return nil
			}}, byOrder, grpclock.WithLocker(locks), grpclock.WithAcquire(core.WithWait(core.Forever)))
			if err := waitForEnd(s.openFollow(context.Background(), order("42"))); err != nil {
				t.Fatal(err)
			}
			close(granted)
			if err := await(t, got, "the receiver's end"); err == nil {
				t.Fatal("the receiver went on without a lock")
			}
			if ignoresContext {
				wantFree(t, engine, "order.id:42")
			}
		})
	}
}

func TestStream_LaterMessageInAnotherSpelling(t *testing.T) {
	var received atomic.Int32
	s := startShop(t, handlers{stream: func(ss grpc.ServerStream) error {
		for receive(ss) == nil {
			received.Add(1)
		}
		return nil
	}}, grpclock.Int(byOrder), grpclock.WithLocker(locktest.New(t)))

	cs := s.openFollow(t.Context(), order("42"), order("042"), `{}`, order("43"))
	wantStatus(t, waitForEnd(cs), codes.InvalidArgument, grpclock.ReasonInvalidKey)
	if n := received.Load(); n != 3 {
		t.Errorf("the handler got %d messages, want 3", n)
	}
}

func TestStream_EarlyContextIsReentrant(t *testing.T) {
	locks := locktest.New(t)
	s := startShop(t, handlers{stream: func(ss grpc.ServerStream) error {
		early := ss.Context()
		if err := receive(ss); err != nil {
			return err
		}
		return core.Do(early, locks, "order.id:42", func(context.Context) error { return nil })
	}}, byOrder, grpclock.WithLocker(locks))
	wantStatus(t, waitForEnd(s.openFollow(t.Context(), order("42"))), codes.OK, "")
}
