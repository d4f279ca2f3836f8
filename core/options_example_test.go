package core_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/latchkit/latchkit/core"
)

func ExampleNew() {
	locks, err := core.New(core.Local(), core.WithTTL(10*time.Second)) // the default of every Acquire
	if err != nil {
		fmt.Println(err)
		return
	}
	ctx := context.Background()
	defer locks.Close(ctx)
	lease, err := locks.Acquire(ctx, "order:42")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(lease.Remaining() <= 10*time.Second)
	lease.Release(ctx)

	_, err = core.New(core.Local(), core.WithTTL(48*time.Hour))
	fmt.Println(err)
	// Output:
	// true
	// latchkit: invalid option: WithTTL(48h0m0s): must be between 10ms and 24h
}

func ExampleLocal() {
	locks, err := core.New(core.Local()) // excludes only goroutines of this process
	if err != nil {
		fmt.Println(err)
		return
	}
	ctx := context.Background()
	defer locks.Close(ctx)
	lease, err := locks.Acquire(ctx, "order:42")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(lease.Key(), lease.Backend())
	lease.Release(ctx)
	// Output: order:42 local
}

func ExampleWithTTL() {
	locks, ctx := newLocal(), context.Background()
	lease, err := locks.Acquire(ctx, "order:42", core.WithTTL(5*time.Second))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer lease.Release(ctx)
	fmt.Println("a crash of this process blocks the key for less than 5 s:", lease.Remaining() < 5*time.Second)
	// Output: a crash of this process blocks the key for less than 5 s: true
}

func ExampleWithWait() {
	locks, ctx := newLocal(), context.Background()
	lease, err := locks.Acquire(ctx, "sku:7")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer lease.Release(ctx)
	_, err = locks.Acquire(ctx, "sku:7", core.WithWait(20*time.Millisecond))
	fmt.Println("timed out:", errors.Is(err, core.ErrNotAcquired))

	limited, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
	defer cancel()
	_, err = locks.Acquire(limited, "sku:7", core.WithWait(core.Forever))
	fmt.Println("both are true:", errors.Is(err, core.ErrNotAcquired), errors.Is(err, context.DeadlineExceeded))
	// Output:
	// timed out: true
	// both are true: true true
}

func ExampleWithoutRenewal() {
	locks, ctx := newLocal(), context.Background()
	lease, err := locks.Acquire(ctx, "newsletter", core.WithTTL(300*time.Millisecond), core.WithoutRenewal())
	if err != nil {
		fmt.Println(err)
		return
	}
	<-lease.Context().Done() // it has ended with its TTL
	fmt.Println(errors.Is(context.Cause(lease.Context()), core.ErrLost))
	// Output: true
}

func ExampleWithPrefix() {
	backend := core.Local() // one backend for two services
	shop, _ := core.New(backend, core.WithPrefix("shop:lock:"))
	billing, _ := core.New(backend, core.WithPrefix("billing:lock:"))
	ctx := context.Background()
	a, err := shop.Acquire(ctx, "order:42")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer a.Release(ctx)

	b, err := billing.Acquire(ctx, "order:42")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer b.Release(ctx)
	fmt.Println("two locks:", a.Key(), b.Key())
	// Output: two locks: order:42 order:42
}

func ExampleWithLabel() {
	locks, ctx := newLocal(), context.Background()
	lease, err := locks.Acquire(ctx, "order:42", core.WithLabel("checkout in rack 7"))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer lease.Release(ctx)
	info, _ := locks.Inspect(ctx, "order:42")
	fmt.Println(info.Holders[0].Label)
	// Output: checkout in rack 7
}

// Spans then show which kind of lock it was, without the key.
func ExampleWithName() {
	locks, ctx := newLocal(), context.Background()
	fmt.Println(core.Do(ctx, locks, "order:42", func(context.Context) error { return nil }, core.WithName("order")))
	// Output: <nil>
}

func ExampleWithTracer() {
	locks, err := core.New(core.Local(), core.WithTracer(nil)) // otellock.New() for spans and metrics
	if err != nil {
		fmt.Println(err)
		return
	}
	ctx := context.Background()
	fmt.Println(core.Do(ctx, locks, "order:42", func(context.Context) error { return nil }))
	// Output: <nil>
}

func ExampleFromContext() {
	save := func(ctx context.Context) { // a helper that receives only the context
		lease, ok := core.FromContext(ctx)
		fmt.Println(ok, lease.Key(), lease.Fence() > 0)
	}
	locks, ctx := newLocal(), context.Background()
	lease, err := locks.Acquire(ctx, "order:42")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer lease.Release(ctx)
	save(lease.Context())
	// Output: true order:42 true
}

func ExampleDefault() {
	fmt.Println(core.Default()) // nothing was set
	core.SetDefault(newLocal())
	defer core.SetDefault(nil)
	lease, err := core.Default().Acquire(context.Background(), "order:42")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(lease.Key())
	// Output:
	// <nil>
	// order:42
}

func ExampleNotAcquiredError_mismatch() {
	locks, ctx := newLocal(), context.Background()
	key := core.JoinKey("submission", "ada", "8e03") // the authenticated user and the client's key
	lease, err := locks.Acquire(ctx, key, core.WithFingerprint("pay 5"))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer lease.Release(ctx)

	var busy *core.NotAcquiredError
	_, err = locks.Acquire(ctx, key, core.WithFingerprint("pay 5000"))
	fmt.Println(errors.As(err, &busy) && busy.Mismatch)
	// Output: true
}

func ExampleWithAsyncRelease() {
	locks, err := core.New(core.Local(), core.WithAsyncRelease())
	if err != nil {
		fmt.Println(err)
		return
	}
	ctx := context.Background()
	defer locks.Close(ctx) // waits for the releases in flight

	for range 2 {
		lease, err := locks.Acquire(ctx, "order:42")
		if err != nil {
			fmt.Println(err)
			return
		}
		fmt.Println(lease.Release(ctx)) // Release does not wait for the backend
	}
	// Output:
	// <nil>
	// <nil>
}
