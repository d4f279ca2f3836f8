package connectlock_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/latchkit/latchkit/contrib/connectlock"
	"github.com/latchkit/latchkit/core"
)

// payTwice calls handler twice for order 42, under a cooldown, and prints the errors.
func payTwice(handler connect.UnaryFunc) {
	locks := newLocks(core.Local())
	defer locks.Close(context.Background())
	key := connectlock.Named("order", connectlock.Field("value"))
	lock := connectlock.NewInterceptor(key, connectlock.WithLocker(locks),
		connectlock.WithCooldown(time.Minute), connectlock.WithDetached())

	for range 2 {
		_, err := lock.WrapUnary(handler)(context.Background(), connect.NewRequest(wrapperspb.String("42")))
		fmt.Println(err)
	}
}

func ExampleOptional() {
	submission := connectlock.Join(user, connectlock.Optional(connectlock.Header("Idempotency-Key")))
	service := serveLocked(submission, connectlock.WithReplay(24*time.Hour))
	defer service.Close()

	service.call("Pay", "2 lamps", "Idempotency-Key", "8e03")
	service.call("Pay", "2 lamps")
	// Output:
	// ran under user\:ada:idempotency-key\:8e03
	// ran without a lock
}

// During an outage requests run without the lock, duplicates included.
func ExampleWithFailOpen() {
	redisIsDown := core.LockerFunc(func(context.Context, string, ...core.Option) (*core.Lease, error) {
		return nil, core.ErrUnavailable
	})
	service := serveOrders(connectlock.NewInterceptor(connectlock.Field("value"), connectlock.WithLocker(redisIsDown), connectlock.WithFailOpen()))
	defer service.Close()

	service.call("Pay", "42")
	// Output: ran without a lock
}

// This service sends its failures in the response message.
func ExampleMarkFailed() {
	payTwice(func(ctx context.Context, _ connect.AnyRequest) (connect.AnyResponse, error) {
		connectlock.MarkFailed(ctx)
		return connect.NewResponse(wrapperspb.String("declined")), nil
	})
	// Output:
	// <nil>
	// <nil>
}

func ExampleMarkDone() {
	payTwice(func(ctx context.Context, _ connect.AnyRequest) (connect.AnyResponse, error) {
		// The payment is committed here.
		connectlock.MarkDone(ctx)
		return nil, connect.NewError(connect.CodeInternal, errors.New("the receipt could not be fetched"))
	})
	// Output:
	// internal: the receipt could not be fetched
	// already_exists: the request was completed before
}
