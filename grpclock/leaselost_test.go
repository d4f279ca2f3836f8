package grpclock_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/grpclock"
)

func TestLeaseLost_Unary(t *testing.T) {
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
					t.Errorf("the cause is %v, want ErrLost", context.Cause(ctx))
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

// Every context that the handler took from the stream ends with the lease.
func TestLeaseLost_Stream(t *testing.T) {
	locks := locktest.New(t)
	s := startShop(t, handlers{stream: func(ss grpc.ServerStream) error {
		early := ss.Context()
		if err := receive(ss); err != nil {
			return err
		}
		_ = locks.ForceRelease(t.Context(), "order.id:42")
		for _, ctx := range []context.Context{ss.Context(), early} {
			<-ctx.Done()
			if !errors.Is(context.Cause(ctx), core.ErrLost) {
				t.Errorf("the cause is %v, want ErrLost", context.Cause(ctx))
			}
		}
		return early.Err()
	}}, byOrder, grpclock.WithLocker(locks), grpclock.WithCooldown(time.Hour))
	wantStatus(t, waitForEnd(s.openFollow(context.Background(), order("42"))), codes.Aborted, grpclock.ReasonLeaseLost)
	wantFree(t, locks, "order.id:42")
}

// A lost lease is a failure even after a send, however the handler reports it.
func TestLeaseLost_StreamAfterSend(t *testing.T) {
	t.Parallel()
	locks := locktest.New(t)
	lost := make(chan struct{})
	var reportedSuccess atomic.Bool
	s := startShop(t, handlers{stream: func(ss grpc.ServerStream) error {
		if err := errors.Join(receive(ss), ss.SendMsg(&emptypb.Empty{})); err != nil {
			return err
		}
		_ = locks.ForceRelease(t.Context(), "order.id:42")
		<-ss.Context().Done()
		close(lost)
		return status.Errorf(codes.Internal, "receive: %v", receive(ss))
	}}, byOrder, grpclock.WithLocker(locks), grpclock.WithCooldown(time.Hour),
		grpclock.WithSuccess(func(_ context.Context, _ any, err error) bool {
			reportedSuccess.Store(err == nil)
			return err == nil
		}))

	cs := s.openFollow(t.Context(), order("42"), order("42"))
	await(t, lost, "the loss")
	wantStatus(t, waitForEnd(cs), codes.Internal, "")
	if reportedSuccess.Load() {
		t.Error("WithSuccess received no error")
	}
	wantFree(t, locks, methodFollow+" order.id:42")
}
