package core_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/latchkit/latchkit/core"
)

func ExampleWithShared() {
	locks, ctx := newLocal(), context.Background()
	one, err := locks.Acquire(ctx, "catalogue", core.WithShared())
	if err != nil {
		fmt.Println(err)
		return
	}
	two, err := locks.Acquire(ctx, "catalogue", core.WithShared()) // readers share the key
	if err != nil {
		fmt.Println(err)
		return
	}
	_, err = locks.Acquire(ctx, "catalogue") // a writer is refused
	fmt.Println(errors.Is(err, core.ErrNotAcquired))

	one.Release(ctx)
	two.Release(ctx)
	writer, err := locks.Acquire(ctx, "catalogue")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(writer.Key())
	// Output:
	// true
	// catalogue
}

// At most three exports run at a time, on all machines.
func ExampleWithLimit() {
	locks, ctx := newLocal(), context.Background()
	for range 4 {
		_, err := locks.Acquire(ctx, "exports", core.WithLimit(3))
		fmt.Println(err == nil)
	}
	// Output:
	// true
	// true
	// true
	// false
}

func ExampleWithFair() {
	backend := core.Local()
	one, _ := core.New(backend) // two processes
	two, _ := core.New(backend)
	ctx := context.Background()
	holder, err := one.Acquire(ctx, "till", core.WithFair())
	if err != nil {
		fmt.Println(err)
		return
	}
	served := make(chan string)
	queue := func(l core.Locker, name string) {
		lease, err := l.Acquire(ctx, "till", core.WithFair(), core.WithWait(core.Forever))
		if err != nil {
			served <- err.Error()
			return
		}
		served <- name
		lease.Release(ctx)
	}
	go queue(two, "came first")
	for info := (core.Info{}); info.Waiters == 0; { // until it is queued
		info, _ = one.Inspect(ctx, "till")
	}
	go queue(one, "came second")
	holder.Release(ctx)
	fmt.Println(<-served)
	fmt.Println(<-served)
	// Output:
	// came first
	// came second
}

func ExampleWithMaxHold() {
	locks, ctx := newLocal(), context.Background()
	lease, err := locks.Acquire(ctx, "report", core.WithMaxHold(20*time.Millisecond))
	if err != nil {
		fmt.Println(err)
		return
	}
	<-lease.Context().Done() // the work should stop; the key is held until Release, or lease.Deadline() at the latest
	fmt.Println(errors.Is(context.Cause(lease.Context()), core.ErrMaxHold), lease.Release(ctx))
	// Output: true <nil>
}
