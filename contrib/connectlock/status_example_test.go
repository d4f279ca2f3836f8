package connectlock_test

import (
	"context"
	"fmt"

	"github.com/latchkit/latchkit/contrib/connectlock"
	"github.com/latchkit/latchkit/core"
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
			return connectlock.ErrorOf(ctx, err)
		}
		defer both.Release(ctx)

		err = moveMoney(both.Context(), both.Leases())
		return connectlock.ErrorOf(both.Context(), err) // this context shows a lost lease
	}

	other, err := locks.Acquire(ctx, "account:7") // another call holds account 7
	if err != nil {
		panic(err)
	}
	fmt.Println(transfer(ctx, "account:3", "account:7"))

	other.Release(ctx)
	fmt.Println(transfer(ctx, "account:3", "account:7"))
	// Output:
	// aborted: another request for this resource is being handled
	// <nil>
}
