package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"

	"github.com/redis/go-redis/v9"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/examples/internal/demo"
	"github.com/latchkit/latchkit/examples/internal/demo/rpc"
	"github.com/latchkit/latchkit/grpclock"
)

const (
	methodPay    = "/shop.Orders/Pay"
	methodCharge = "/shop.Billing/Charge"
)

// startBilling starts the callee. It locks the order itself, because it has other clients too.
func startBilling(out io.Writer, redisAddr string, lockOpts []grpclock.Option) (*service, error) {
	return start(redisAddr, lockOpts, func(server *grpc.Server) {
		rpc.Register(server, methodCharge, func(ctx context.Context, order string) (string, error) {
			lease, _ := core.FromContext(ctx)
			fmt.Fprintf(out, "  Billing charges order %s with fencing token %d\n", order, lease.Fence())
			return "order " + order + " is paid", nil
		})
	})
}

// startOrders starts the service that locks the order and calls Billing under the lock.
func startOrders(out io.Writer, redisAddr, billingAddr string, lockOpts []grpclock.Option) (*service, error) {
	billing, err := dial(billingAddr, grpc.WithUnaryInterceptor(grpclock.UnaryClientInterceptor(lockOpts...)))
	if err != nil {
		return nil, err
	}

	orders, err := start(redisAddr, lockOpts, func(server *grpc.Server) {
		rpc.Register(server, methodPay, func(ctx context.Context, order string) (string, error) {
			lease, _ := core.FromContext(ctx)
			fmt.Fprintf(out, "  Orders holds order %s with fencing token %d and calls Billing\n", order, lease.Fence())

			// Without the handler's context, a call carries no owner token.
			reply, err := rpc.Call(context.Background(), billing, methodCharge, order)
			fmt.Fprintf(out, "  another client calls Billing: %s\n", describe(reply, err))

			reply, err = rpc.Call(ctx, billing, methodCharge, order)
			if isRejection(err) {
				// Unchanged, it would tell the client that this handler has not run.
				fmt.Fprintf(out, "  Billing rejects the call of Orders: %s\n", status.Code(err))
				return "", status.Error(codes.Internal, "the call to Billing has failed")
			}
			return reply, err
		})
	})
	if err != nil {
		billing.Close()
		return nil, err
	}
	return &service{orders.addr, func() { orders.stop(); billing.Close() }}, nil
}

// isRejection reports whether err comes from the callee's lock.
func isRejection(err error) bool {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok && info.GetDomain() == grpclock.ErrorDomain {
			return true
		}
	}
	return false
}

type service struct {
	addr string
	stop func()
}

// start starts a service that locks the order of each call. Each service has its own engine, as it
// would in its own process.
func start(redisAddr string, lockOpts []grpclock.Option, register func(*grpc.Server)) (*service, error) {
	rdb := redis.NewClient(&redis.Options{Addr: redisAddr, DialerRetries: 1})
	locks, err := core.New(core.Redis(rdb), core.WithPrefix("grpcchain:lock:"))
	if err != nil {
		rdb.Close()
		return nil, err
	}

	server := grpc.NewServer(grpc.UnaryInterceptor(grpclock.UnaryServerInterceptor(
		grpclock.Named("order", grpclock.Field("value")), append(slices.Clip(lockOpts), grpclock.WithLocker(locks))...)))
	register(server)

	s := &service{stop: func() {
		server.GracefulStop()
		demo.Close(locks)
		rdb.Close()
	}}

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		s.stop()
		return nil, err
	}
	s.addr = listener.Addr().String()
	go func() { _ = server.Serve(listener) }()
	return s, nil
}

func dial(addr string, opts ...grpc.DialOption) (*grpc.ClientConn, error) {
	return grpc.NewClient(addr, append(opts, grpc.WithTransportCredentials(insecure.NewCredentials()))...)
}
