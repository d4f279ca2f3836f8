package grpclock_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/dynamicpb"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/grpclock"
)

func TestSuccess_AcceptedError(t *testing.T) {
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

// A submission whose order is busy has not run, whatever WithSuccess says, so its retry must run.
func TestSuccess_NotAfterInnerRejection(t *testing.T) {
	locks := locktest.New(t)
	always := grpclock.WithSuccess(func(context.Context, any, error) bool { return true })
	s := startServer(t, handlers{stream: receive}, lockTenantThenOrder([]grpclock.Option{grpclock.WithLocker(locks), grpclock.WithReplay(time.Hour), always},
		[]grpclock.Option{grpclock.WithLocker(locks)}))
	for kind, call := range map[string]func() error{
		"unary":  func() error { return s.call(withMetadata("tenant", "1"), methodPay, order("42")) },
		"stream": func() error { return waitForEnd(s.openStream(withMetadata("tenant", "2"), methodFollow, order("42"))) },
	} {
		t.Run(kind, func(t *testing.T) {
			holder, err := locks.Acquire(t.Context(), "order.id:42")
			if err != nil {
				t.Fatal(err)
			}
			wantStatus(t, call(), codes.Aborted, grpclock.ReasonBusy)
			if err := holder.Release(t.Context()); err != nil {
				t.Fatal(err)
			}
			wantStatus(t, call(), codes.OK, "")
		})
	}
}

// A stream's outcome depends on what the handler did, and not on what reached the client.
func TestSuccess_StreamAfterClientLeft(t *testing.T) {
	t.Parallel()
	send := func(ss grpc.ServerStream) error { return ss.SendMsg(&emptypb.Empty{}) }
	sendUntilError := func(ss grpc.ServerStream) error {
		for {
			if err := send(ss); err != nil {
				return status.Errorf(codes.Internal, "send: %v", err)
			}
		}
	}
	contextError := func(ss grpc.ServerStream) error { return ss.Context().Err() }

	for name, c := range map[string]struct {
		sendsFirst bool
		end        func(grpc.ServerStream) error
		completed  bool
	}{
		"send fails": {end: sendUntilError, completed: true},
		"sets metadata": {completed: true, end: func(ss grpc.ServerStream) error {
			md := metadata.Pairs("a", "b")
			return errors.Join(ss.SetHeader(md), ss.SendHeader(md), grpc.SetTrailer(ss.Context(), md))
		}},
		"context ends after a send":  {sendsFirst: true, end: contextError, completed: true},
		"context ends before a send": {end: contextError},
		"receive fails after a send": {sendsFirst: true, end: receive, completed: true},
		"receive fails before the first send": {completed: true, end: func(ss grpc.ServerStream) error {
			return errors.Join(receive(ss), send(ss))
		}},
		"receive fails and nothing is sent": {end: receive},
		"own error after a send":            {sendsFirst: true, end: func(grpc.ServerStream) error { return errors.New("failed") }},
	} {
		t.Run(name, func(t *testing.T) {
			first, leave := context.WithCancel(t.Context())
			defer leave()
			var runs atomic.Int32
			s := startShop(t, handlers{stream: func(ss grpc.ServerStream) error {
				if err := receive(ss); err != nil || runs.Add(1) > 1 {
					return err
				}
				if c.sendsFirst {
					_ = send(ss)
				}
				leave()
				<-ss.Context().Done()
				return c.end(ss)
			}}, byOrder, grpclock.WithLocker(locktest.New(t)), grpclock.WithCooldown(time.Hour), waitForLock)

			wantStatus(t, waitForEnd(s.openFollow(first, order("42"))), codes.Canceled, "")
			err := waitForEnd(s.openFollow(t.Context(), order("42")))
			if c.completed {
				wantStatus(t, err, codes.AlreadyExists, grpclock.ReasonCompleted)
			} else {
				wantStatus(t, err, codes.OK, "")
			}
		})
	}
}

// A client whose message was refused has not left. It must be able to try again with a correct one.
func TestSuccess_NotAfterRefusedMessage(t *testing.T) {
	t.Parallel()
	validate := func(srv any, ss grpc.ServerStream, _ *grpc.StreamServerInfo, h grpc.StreamHandler) error {
		return h(srv, validatingStream{ss})
	}
	lock := grpclock.StreamServerInterceptor(byOrder, grpclock.WithLocker(locktest.New(t)), grpclock.WithCooldown(time.Hour), waitForLock)
	s := startServer(t, handlers{stream: func(ss grpc.ServerStream) error {
		if err := errors.Join(receive(ss), ss.SendMsg(&emptypb.Empty{})); err != nil {
			return err
		}
		return receive(ss)
	}}, []grpc.ServerOption{grpc.ChainStreamInterceptor(validate, lock), grpc.MaxRecvMsgSize(100)})

	for name, c := range map[string]struct {
		message any
		code    codes.Code
	}{
		"too large": {payRequest(t, shopProto, fmt.Sprintf(`{"card":"%0200d"}`, 7)), codes.ResourceExhausted},
		"malformed": {wrapperspb.Bytes([]byte{0xff}), codes.Internal},
		"invalid":   {payRequest(t, shopProto, order("0")), codes.InvalidArgument},
	} {
		t.Run(name, func(t *testing.T) {
			first := s.openFollow(t.Context(), order(name))
			if err := first.SendMsg(c.message); err != nil {
				t.Fatal(err)
			}
			wantStatus(t, waitForEnd(first), c.code, "")
			wantStatus(t, waitForEnd(s.openFollow(t.Context(), order(name), `{"card":"7"}`)), codes.OK, "")
		})
	}
}

// An outer lock that has lost its lease withholds messages. That does not complete an inner lock's key.
func TestSuccess_NotAfterOuterLeaseLost(t *testing.T) {
	t.Parallel()
	locks := locktest.New(t)
	lock := grpclock.WithLocker(locks)
	var runs atomic.Int32
	s := startServer(t, handlers{stream: func(ss grpc.ServerStream) error {
		if err := errors.Join(receive(ss), ss.SendMsg(&emptypb.Empty{})); err != nil || runs.Add(1) > 1 {
			return err
		}
		_ = locks.ForceRelease(t.Context(), "tenant:1")
		<-ss.Context().Done()
		return status.Errorf(codes.Internal, "receive: %v", receive(ss))
	}}, lockTenantThenOrder([]grpclock.Option{lock, waitForLock}, []grpclock.Option{lock, waitForLock, grpclock.WithCooldown(time.Hour)}))

	wantStatus(t, waitForEnd(s.openFollow(withMetadata("tenant", "1"), order("42"), order("42"))), codes.Internal, "")
	wantStatus(t, waitForEnd(s.openFollow(withMetadata("tenant", "1"), order("42"))), codes.OK, "")
}

// WithSuccess can keep a stream resumable, because its context shows that the client has left.
func TestSuccess_StreamStaysResumable(t *testing.T) {
	t.Parallel()
	first, leave := context.WithCancel(t.Context())
	defer leave()
	var runs atomic.Int32
	s := startShop(t, handlers{stream: func(ss grpc.ServerStream) error {
		if err := errors.Join(receive(ss), ss.SendMsg(&emptypb.Empty{})); err != nil || runs.Add(1) > 1 {
			return err
		}
		leave()
		return receive(ss)
	}}, byOrder, grpclock.WithLocker(locktest.New(t)), grpclock.WithReplay(time.Hour), waitForLock,
		grpclock.WithSuccess(func(ctx context.Context, _ any, err error) bool { return err == nil && ctx.Err() == nil }))

	wantStatus(t, waitForEnd(s.openFollow(first, order("42"))), codes.Canceled, "")
	wantStatus(t, waitForEnd(s.openFollow(t.Context(), order("42"))), codes.OK, "")
	wantStatus(t, waitForEnd(s.openFollow(t.Context(), order("42"))), codes.AlreadyExists, grpclock.ReasonCompleted)
}

// validatingStream refuses a message for order 0, as a validating interceptor does.
type validatingStream struct{ grpc.ServerStream }

func (s validatingStream) RecvMsg(m any) error {
	if err := s.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	if key, _ := byOrder(s.Context(), m); key == "order.id:0" {
		return status.Error(codes.InvalidArgument, "order 0 does not exist")
	}
	return nil
}
