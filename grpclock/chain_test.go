package grpclock_test

import (
	"context"
	"testing"
	"time"

	"google.golang.org/grpc"
	channelzpb "google.golang.org/grpc/channelz/grpc_channelz_v1"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/grpclock"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

func TestChain_PanicReachesRecovery(t *testing.T) {
	locks := locktest.New(t)
	opts := []grpclock.Option{grpclock.WithLocker(locks), grpclock.WithCooldown(time.Hour)}
	s := startServer(t, handlers{
		unary:  func(context.Context, *dynamicpb.Message) error { panic("bug") },
		stream: func(ss grpc.ServerStream) error { panic(receive(ss)) },
	}, []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(recoverUnary, grpclock.UnaryServerInterceptor(byOrder, opts...)),
		grpc.ChainStreamInterceptor(recoverStream, grpclock.StreamServerInterceptor(byOrder, opts...)),
	})
	for range 2 {
		err := s.call(context.Background(), methodPay, order("42"))
		wantStatus(t, err, codes.DataLoss, "")
		if status.Convert(err).Message() != "bug" {
			t.Errorf("the recovery saw %v, want the message bug", err)
		}
		wantStatus(t, waitForEnd(s.openFollow(context.Background(), order("42"))), codes.DataLoss, "")
	}
	wantFree(t, locks, "order.id:42")
}

func recoverUnary(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (_ any, err error) {
	defer recoverToStatus(&err)
	return handler(ctx, req)
}

func recoverStream(srv any, ss grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) (err error) {
	defer recoverToStatus(&err)
	return handler(srv, ss)
}

func recoverToStatus(err *error) {
	if p := recover(); p != nil {
		*err = status.Errorf(codes.DataLoss, "%v", p)
	}
}

// lockTenantThenOrder locks the tenant and then the order.
func lockTenantThenOrder(outer, inner []grpclock.Option) []grpc.ServerOption {
	tenant := grpclock.Metadata("tenant")
	return []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(grpclock.UnaryServerInterceptor(tenant, outer...), grpclock.UnaryServerInterceptor(byOrder, inner...)),
		grpc.ChainStreamInterceptor(grpclock.StreamServerInterceptor(tenant, outer...), grpclock.StreamServerInterceptor(byOrder, inner...)),
	}
}

// A call that waits for the inner lock has done no work, so it must not be reported as interrupted.
func TestChain_WaitForInnerLockEnds(t *testing.T) {
	for what, end := range map[string]func(outer, inner *core.Locks) error{
		"the inner engine is closed": func(_, inner *core.Locks) error { return inner.Close(t.Context()) },
		"the outer engine is closed": func(outer, _ *core.Locks) error { return outer.Close(t.Context()) },
		"the outer lock is lost":     func(outer, _ *core.Locks) error { return outer.ForceRelease(t.Context(), "tenant:1") },
	} {
		for kind, call := range map[string]func(s *shop) error{
			"unary": func(s *shop) error { return s.call(withMetadata("tenant", "1"), methodPay, order("42")) },
			"stream": func(s *shop) error {
				return waitForEnd(s.openStream(withMetadata("tenant", "1"), methodFollow, order("42")))
			},
		} {
			t.Run(what+"/"+kind, func(t *testing.T) {
				backend := core.Local()
				outer, inner := newEngine(t, backend), newEngine(t, backend)
				holdKey(t, newEngine(t, backend), "order.id:42")
				s := startServer(t, handlers{stream: receive}, lockTenantThenOrder([]grpclock.Option{grpclock.WithLocker(outer)},
					[]grpclock.Option{grpclock.WithLocker(inner), grpclock.WithAcquire(core.WithWait(core.Forever))}))
				result := callInBackground(func() error { return call(s) })
				testwait.Until(t, "it waits", func() bool { return len(inner.Waiting()) == 1 })
				if err := end(outer, inner); err != nil {
					t.Fatal(err)
				}
				wantStatus(t, await(t, result, "the response"), codes.Unavailable, grpclock.ReasonUnavailable)
			})
		}
	}
}

func TestChain_SameKeyIsReentrant(t *testing.T) {
	lock := grpclock.WithLocker(locktest.New(t))
	s := startServer(t, handlers{stream: receive}, []grpc.ServerOption{
		grpc.ChainUnaryInterceptor(grpclock.UnaryServerInterceptor(byOrder, lock), grpclock.UnaryServerInterceptor(byOrder, lock)),
		grpc.ChainStreamInterceptor(grpclock.StreamServerInterceptor(byOrder, lock), grpclock.StreamServerInterceptor(byOrder, lock)),
	})
	wantStatus(t, s.call(t.Context(), methodPay, order("42")), codes.OK, "")
	wantStatus(t, waitForEnd(s.openStream(t.Context(), methodFollow, order("42"))), codes.OK, "")
}

// A server-wide interceptor neither locks gRPC's own services nor logs about them.
func TestBuiltinServices_AreNotLocked(t *testing.T) {
	for name, key := range map[string]grpclock.KeyFunc{
		"field":    byOrder,
		"metadata": grpclock.Metadata("idempotency-key"),
		"custom":   func(_ context.Context, req any) (string, error) { return "", nil },
	} {
		t.Run(name, func(t *testing.T) {
			log := logtest.Capture(t)
			s := startShop(t, handlers{}, key, grpclock.WithLocker(locktest.New(t)))
			ctx, cancel := context.WithCancel(context.Background())
			defer cancel()
			if _, err := healthpb.NewHealthClient(s.conn).Check(ctx, &healthpb.HealthCheckRequest{}); err != nil {
				t.Errorf("health: %v", err)
			}
			watch, err := healthpb.NewHealthClient(s.conn).Watch(ctx, &healthpb.HealthCheckRequest{})
			if err == nil {
				_, err = watch.Recv()
			}
			if err != nil {
				t.Errorf("health watch: %v", err)
			}
			info, err := reflectionpb.NewServerReflectionClient(s.conn).ServerReflectionInfo(ctx)
			if err == nil {
				err = info.Send(&reflectionpb.ServerReflectionRequest{
					MessageRequest: &reflectionpb.ServerReflectionRequest_ListServices{}})
			}
			if err == nil {
				_, err = info.Recv()
			}
			if err != nil {
				t.Errorf("reflection: %v", err)
			}
			if _, err := channelzpb.NewChannelzClient(s.conn).GetServers(ctx, &channelzpb.GetServersRequest{}); err != nil {
				t.Errorf("channelz: %v", err)
			}
			if log.String() != "" {
				t.Errorf("the log is %q, want nothing", log)
			}
		})
	}
}

// Health checks need no authentication, so they must not be able to lock an order.
func TestBuiltinServices_IgnoreKey(t *testing.T) {
	locks := locktest.New(t)
	s := startShop(t, handlers{}, grpclock.Metadata("order"), grpclock.WithLocker(locks))
	ctx, cancel := context.WithCancel(withMetadata("order", "42"))
	defer cancel()
	watch, err := healthpb.NewHealthClient(s.conn).Watch(ctx, &healthpb.HealthCheckRequest{})
	if err == nil {
		_, err = watch.Recv()
	}
	if err != nil {
		t.Fatal(err)
	}
	if held := locks.Leases(); len(held) > 0 {
		t.Errorf("%q is locked, want no lease", held[0].Key)
	}
}
