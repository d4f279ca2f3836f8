package core_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/latchkit/latchkit/core"
)

// A request locks an order, and a worker finishes the job and releases the lock.
func ExampleLease_Transfer() {
	ctx := context.Background()
	locks, err := core.New(core.Local())
	if err != nil {
		log.Fatal(err)
	}
	defer locks.Close(ctx)

	// In the request:
	lease, err := locks.Acquire(ctx, "order:42")
	if err != nil {
		log.Fatal(err)
	}
	defer lease.Release(ctx) // after Transfer it leaves the key alone
	token, err := lease.Transfer(ctx, time.Minute)
	if err != nil {
		log.Fatal(err)
	}

	// In the worker, which has the same prefix and gets the key and the token with its job:
	resumed, err := locks.Resume(ctx, token)
	if errors.Is(err, core.ErrLost) { // a redelivery: wait for the key, then check whether the job is done
		resumed, err = locks.Acquire(ctx, "order:42", core.WithWait(time.Minute))
	}
	if err != nil {
		log.Fatal(err)
	}
	defer resumed.Release(ctx)
	fmt.Println(resumed.Key(), resumed.Fence()-lease.Fence())

	_, err = locks.Resume(ctx, token)
	fmt.Println("a duplicate is refused:", errors.Is(err, core.ErrLost))
	// Output:
	// order:42 1
	// a duplicate is refused: true
}
