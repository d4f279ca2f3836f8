package driver_test

import (
	"context"
	"fmt"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// evicting is a backend for one engine that learns of evicted keys between calls.
type evicting struct {
	driver.Backend
	notify func(event any)
}

func (b *evicting) Subscribe(notify func(event any)) (cancel func()) {
	b.notify = notify
	return func() { fmt.Println("unsubscribed") }
}

func ExampleSubscriber() {
	ctx := context.Background()
	backend := &evicting{Backend: core.Local()}
	locks, _ := core.New(backend)
	defer locks.Close(ctx)

	lease, err := locks.Acquire(ctx, "order:42")
	if err != nil {
		fmt.Println(err)
		return
	}
	backend.notify(driver.Lost{
		Key:    driver.Key{Name: "order:42"},
		Owner:  lease.Owner(),
		Reason: driver.ReasonDeleted,
		Err:    driver.ErrGone,
	})
	fmt.Println(context.Cause(lease.Context()))
	// Output:
	// latchkit: lease lost: its key is gone
	// unsubscribed
}
