package core_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/latchkit/latchkit/core"
)

// A transfer works on two accounts, and cannot deadlock with the opposite transfer.
func ExampleAcquireAll() {
	locks, ctx := newLocal(), context.Background()
	both, err := core.AcquireAll(ctx, locks, []string{"account:7", "account:3"})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer both.Release(ctx)
	for _, lease := range both.Leases() {
		fmt.Println(lease.Key()) // a transaction calls sqllock.Fence for each lease, in this order
	}
	_, err = locks.Acquire(ctx, "account:7")
	fmt.Println(errors.Is(err, core.ErrNotAcquired))
	// Output:
	// account:3
	// account:7
	// true
}

// Work under Context, which is canceled as soon as any of the leases ends.
func ExampleMultiLease_Context() {
	locks, ctx := newLocal(), context.Background()
	both, err := core.AcquireAll(ctx, locks, []string{"account:3", "account:7"})
	if err != nil {
		fmt.Println(err)
		return
	}
	locks.ForceRelease(ctx, "account:7")
	<-both.Context().Done()
	fmt.Println(errors.Is(context.Cause(both.Context()), core.ErrLost))
	// Output: true
}
