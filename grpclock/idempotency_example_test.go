package grpclock_test

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/grpclock"
)

// payTwice calls handler twice for order 42, under a cooldown, and prints the status codes.
func payTwice(handler grpc.UnaryHandler, opts ...grpclock.Option) {
	locks := newLocks(core.Local())
	defer locks.Close(context.Background())
	key := grpclock.Named("order", grpclock.Field("value"))
	opts = append([]grpclock.Option{grpclock.WithLocker(locks),
		grpclock.WithCooldown(time.Minute), grpclock.WithDetached()}, opts...)
	intercept := grpclock.UnaryServerInterceptor(key, opts...)

	for range 2 {
		_, err := intercept(context.Background(), wrapperspb.String("42"), &grpc.UnaryServerInfo{FullMethod: "/shop.Orders/Pay"}, handler)
		fmt.Println(status.Code(err))
	}
}

func ExampleOptional() {
	coupon := grpclock.Optional(grpclock.Named("coupon", grpclock.Field("value")))
	intercept := grpclock.UnaryServerInterceptor(coupon, grpclock.WithLocker(printKey))
	callMethod(intercept, "/shop.Orders/Create", wrapperspb.String("SPRING"))
	callMethod(intercept, "/shop.Orders/Create", wrapperspb.String("")) // without a coupon there is nothing to lock
	// Output: lock coupon:SPRING
}

// During an outage requests run without the lock, duplicates included.
func ExampleWithFailOpen() {
	redisIsDown := core.LockerFunc(func(context.Context, string, ...core.Option) (*core.Lease, error) {
		return nil, core.ErrUnavailable
	})
	pay := func(context.Context, any) (any, error) { return wrapperspb.String("paid"), nil }
	payTwice(pay, grpclock.WithLocker(redisIsDown), grpclock.WithFailOpen())
	// Output:
	// OK
	// OK
}

// This service sends its failures in the response message.
func ExampleMarkFailed() {
	payTwice(func(ctx context.Context, _ any) (any, error) {
		grpclock.MarkFailed(ctx)
		return wrapperspb.String("declined"), nil
	})
	// Output:
	// OK
	// OK
}

func ExampleMarkDone() {
	payTwice(func(ctx context.Context, _ any) (any, error) {
		// The payment is committed here.
		grpclock.MarkDone(ctx)
		return nil, status.Error(codes.Internal, "the receipt could not be fetched")
	})
	// Output:
	// Internal
	// AlreadyExists
}
