package main

import (
	"context"
	"net"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/examples/internal/demo/rpc"
	"github.com/latchkit/latchkit/grpclock"
	"go.opentelemetry.io/contrib/instrumentation/google.golang.org/grpc/otelgrpc"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
)

const methodPay = "/shop.Orders/Pay"

// orders is one replica of the order service.
type orders struct {
	addr  string
	locks *core.Locks
	stop  func()

	// A payment that holds its lock signals charging, and then waits until proceed is closed.
	charging chan struct{}
	proceed  <-chan struct{}

	tracer trace.Tracer
}

func startOrders(redisAddr string, tp trace.TracerProvider, proceed <-chan struct{}) (*orders, error) {
	locks, closeLocks, err := openLocks(redisAddr, tp)
	if err != nil {
		return nil, err
	}

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	server := grpc.NewServer(
		grpc.StatsHandler(otelgrpc.NewServerHandler(
			otelgrpc.WithTracerProvider(tp), otelgrpc.WithPropagators(propagation.TraceContext{}))),
		grpc.UnaryInterceptor(grpclock.UnaryServerInterceptor(
			grpclock.Named("order", grpclock.Field("value")),
			grpclock.WithLocker(locks), grpclock.WithAcquire(core.WithWait(10*time.Second)))),
	)

	o := &orders{
		addr: listener.Addr().String(), locks: locks, tracer: tp.Tracer("orders"),
		charging: make(chan struct{}, 1), proceed: proceed,
	}
	rpc.Register(server, methodPay, o.pay)
	go func() { _ = server.Serve(listener) }() // returns when the server stops
	o.stop = func() {
		server.GracefulStop()
		closeLocks()
	}
	return o, nil
}

// pay runs under the lock of its order.
func (o *orders) pay(ctx context.Context, order string) (string, error) {
	_, span := o.tracer.Start(ctx, "charge the card")
	defer span.End()
	select {
	case o.charging <- struct{}{}:
	default:
	}
	<-o.proceed

	select {
	case <-time.After(250 * time.Millisecond): // the payment provider
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
	return "paid " + order, nil
}

// hasWaiter reports whether a payment has found the order locked, and waits for it.
func (o *orders) hasWaiter(ctx context.Context, order string) bool {
	info, err := o.locks.Inspect(ctx, "order:"+order)
	return err == nil && info.Waiters > 0
}
