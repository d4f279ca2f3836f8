package grpclock_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// waitForClientToLeave blocks until the transport of the call has ended.
func waitForClientToLeave(ctx context.Context) {
	<-grpc.ServerTransportStreamFromContext(ctx).(interface{ Context() context.Context }).Context().Done()
}

func TestDetached_OutlivesClientTimeout(t *testing.T) {
	t.Parallel()
	for name, option := range map[string]grpclock.Option{
		"WithReplay":   grpclock.WithReplay(time.Hour),
		"WithDetached": grpclock.WithDetached(),
	} {
		for kind, call := range map[string]func(context.Context, *shop) error{
			"unary": func(ctx context.Context, s *shop) error { return s.call(ctx, methodPay, order("42")) },
			"stream": func(ctx context.Context, s *shop) error {
				cs, err := s.tryOpenStream(ctx, methodFollow, order("42"))
				if err != nil {
					return err
				}
				return waitForEnd(cs)
			},
		} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				t.Parallel()
				var started atomic.Bool
				results := make(chan error, 10)
				work := func(ctx context.Context) error {
					started.Store(true)
					waitForClientToLeave(ctx)
					if deadline, ok := ctx.Deadline(); ok {
						t.Errorf("the handler has the deadline %v, want none", deadline)
					}
					results <- ctx.Err()
					return nil
				}
				s := startShop(t, handlers{
					unary: func(ctx context.Context, _ *dynamicpb.Message) error { return work(ctx) },
					stream: func(ss grpc.ServerStream) error {
						early := ss.Context()
						if err := receive(ss); err != nil {
							return err
						}
						return work(early)
					},
				}, byOrder, grpclock.WithLocker(locktest.New(t)), waitForLock, option)

				// On a loaded machine a call may time out before it reaches the handler.
				for timeout := 30 * time.Millisecond; !started.Load() && timeout < waitTimeout; timeout *= 2 {
					ctx, cancel := context.WithTimeout(t.Context(), timeout)
					_ = call(ctx, s)
					cancel()
				}
				if err := await(t, results, "the handler's result"); err != nil {
					t.Errorf("the handler's context ended with %v", err)
				}
			})
		}
	}
}

func TestDetached_EndsAtServerDeadline(t *testing.T) {
	t.Parallel()
	timeout := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
		ctx, cancel := context.WithTimeout(ctx, 30*time.Millisecond)
		defer cancel()
		return h(ctx, req)
	}
	var runs atomic.Int32
	s := startServer(t, handlers{unary: func(ctx context.Context, _ *dynamicpb.Message) error {
		runs.Add(1)
		<-ctx.Done()
		return status.FromContextError(ctx.Err()).Err()
	}}, []grpc.ServerOption{grpc.ChainUnaryInterceptor(timeout,
		grpclock.UnaryServerInterceptor(byOrder, grpclock.WithLocker(locktest.New(t)), grpclock.WithReplay(time.Hour),
			grpclock.WithSuccess(func(context.Context, any, error) bool { return true })))})

	// An interrupted handler is a failure whatever WithSuccess says, so the retry runs.
	ctx, cancel := context.WithTimeout(t.Context(), 2*waitTimeout)
	defer cancel()
	testwait.Until(t, "a second run", func() bool {
		wantStatus(t, s.call(ctx, methodPay, order("42")), codes.DeadlineExceeded, "")
		return runs.Load() == 2
	})
	if ctx.Err() != nil {
		t.Error("the handler ran until the client's timeout")
	}
}

// grpc-go merges a deadline from InTapHandle with the client's timeout, so a detached handler ignores
// both. A deadline that is set inside of the lock always applies.
func TestDetached_DeadlineSources(t *testing.T) {
	t.Parallel()
	const limit = time.Minute
	withLimit := func(ctx context.Context) context.Context {
		ctx, cancel := context.WithTimeout(ctx, limit)
		t.Cleanup(cancel)
		return ctx
	}
	inTap := grpc.InTapHandle(func(ctx context.Context, _ *tap.Info) (context.Context, error) { return withLimit(ctx), nil })
	timeout := grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
		return h(withLimit(ctx), req)
	})
	lock := grpc.ChainUnaryInterceptor(grpclock.UnaryServerInterceptor(byOrder, grpclock.WithLocker(locktest.New(t)), grpclock.WithDetached()))

	for name, c := range map[string]struct {
		server        []grpc.ServerOption
		clientTimeout time.Duration
		hasDeadline   bool
	}{
		"InTapHandle":                  {[]grpc.ServerOption{inTap, lock}, 2 * limit, false},
		"outside, before the client's": {[]grpc.ServerOption{timeout, lock}, 2 * limit, true},
		"outside, after the client's":  {[]grpc.ServerOption{timeout, lock}, limit / 2, false},
		"inside, after the client's":   {[]grpc.ServerOption{lock, timeout}, limit / 2, true},
		"between, after the client's":  {[]grpc.ServerOption{lock, timeout, lock}, limit / 2, true},
		"two locks, only the client's": {[]grpc.ServerOption{lock, lock}, limit, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := startServer(t, handlers{unary: func(ctx context.Context, _ *dynamicpb.Message) error {
				if _, ok := ctx.Deadline(); ok != c.hasDeadline {
					t.Errorf("the handler has a deadline: %v, want %v", ok, c.hasDeadline)
				}
				return nil
			}}, c.server)

			ctx, cancel := context.WithTimeout(t.Context(), c.clientTimeout)
			defer cancel()
			wantStatus(t, s.call(ctx, methodPay, order("42")), codes.OK, "")
		})
	}
}
