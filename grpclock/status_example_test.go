package grpclock_test

import (
	"context"
	"fmt"

	"google.golang.org/grpc/status"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/grpclock"
)

func ExampleErrorOf() {
	ctx := context.Background()
	locks := newLocks(core.Local())
	defer locks.Close(ctx)

	// moveMoney stands for a transaction that begins with sqllock.Fence for each lease, and returns
	// nil once it has committed.
	moveMoney := func(context.Context, []*core.Lease) error { return nil }
	transfer := func(ctx context.Context, accounts ...string) error {
		both, err := core.AcquireAll(ctx, locks, accounts)
		if err != nil {
			return grpclock.ErrorOf(ctx, err)
		}
		defer both.Release(ctx)

		err = moveMoney(both.Context(), both.Leases())
		return grpclock.ErrorOf(both.Context(), err) // this context shows a lost lease
	}

	other, err := locks.Acquire(ctx, "account:7") // another call holds account 7
	if err != nil {
		panic(err)
	}
	fmt.Println(status.Code(transfer(ctx, "account:3", "account:7")))

	other.Release(ctx)
	fmt.Println(status.Code(transfer(ctx, "account:3", "account:7")))
	// Output:
	// Aborted
	// OK
}
