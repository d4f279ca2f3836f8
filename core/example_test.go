package core_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
)

func Example() {
	rdb := redis.NewClient(&redis.Options{Addr: "localhost:6379", DialerRetries: 1})
	defer rdb.Close()

	ctx := context.Background()
	locks, err := core.New(core.Redis(rdb), core.WithPrefix("shop:lock:"))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer locks.Close(ctx)

	lease, err := locks.Acquire(ctx, "order:42")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer lease.Release(ctx)

	_, err = locks.Acquire(ctx, "order:42")
	fmt.Println("a second one:", errors.Is(err, core.ErrNotAcquired))
	fmt.Println("in Redis:", rdb.Exists(ctx, "shop:lock:order:42").Val())
}

func ExampleRedis() {
	rdb := redis.NewClient(&redis.Options{Addr: "localhost:6379", DialerRetries: 1}) // or NewFailoverClient, NewClusterClient
	defer rdb.Close()
	locks, err := core.New(core.Redis(rdb), core.WithPrefix("shop:lock:"))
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
	fmt.Println(lease.Backend())
	fmt.Println(lease.Release(ctx), rdb.Exists(ctx, "shop:lock:order:42").Val())
}

func ExampleDo() {
	locks := newLocal()
	err := core.Do(context.Background(), locks, "order:42", func(ctx context.Context) error {
		lease, _ := core.FromContext(ctx)
		fmt.Println("under the lock of", lease.Key())
		return nil
	})
	fmt.Println(err)
	// Output:
	// under the lock of order:42
	// <nil>
}

func ExampleLocks_Acquire() {
	locks, ctx := newLocal(), context.Background()
	lease, err := locks.Acquire(ctx, "sku:7")
	if err != nil {
		fmt.Println(err)
		return
	}

	_, err = locks.Acquire(ctx, "sku:7") // fails fast by default
	var busy *core.NotAcquiredError
	fmt.Println(errors.As(err, &busy), busy.Key, busy.RetryAfter > 0)

	time.AfterFunc(10*time.Millisecond, func() { lease.Release(ctx) })
	next, err := locks.Acquire(ctx, "sku:7", core.WithWait(time.Minute))
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(next.Fence() > lease.Fence())
	next.Release(ctx)
	// Output:
	// true sku:7 true
	// true
}

func ExampleLocks_Acquire_reentry() {
	locks, ctx := newLocal(), context.Background()
	outer, err := locks.Acquire(ctx, "order:42")
	if err != nil {
		fmt.Println(err)
		return
	}
	inner, err := locks.Acquire(outer.Context(), "order:42") // under the lease's context: reentrant
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(inner.Fence() == outer.Fence())
	fmt.Println(inner.Release(ctx), outer.Release(ctx))
	// Output:
	// true
	// <nil> <nil>
}

func ExampleLocks_WaitIdle() {
	locks, ctx := newLocal(), context.Background()
	lease, err := locks.Acquire(ctx, "order:42")
	if err != nil {
		fmt.Println(err)
		return
	}
	go func() { // a handler that is still running after its server has stopped
		defer lease.Release(ctx)
		fmt.Println("the payment was canceled:", lease.Context().Err() != nil)
	}()

	waitCtx, cancelWait := context.WithTimeout(ctx, 15*time.Second)
	defer cancelWait()
	fmt.Println(locks.WaitIdle(waitCtx))

	closeCtx, cancelClose := context.WithTimeout(ctx, 5*time.Second)
	defer cancelClose()
	fmt.Println(locks.Close(closeCtx))
	// Output:
	// the payment was canceled: false
	// <nil>
	// <nil>
}

func ExampleLocks_Close() {
	locks, ctx := newLocal(), context.Background()
	lease, err := locks.Acquire(ctx, "order:42")
	if err != nil {
		fmt.Println(err)
		return
	}
	context.AfterFunc(lease.Context(), func() { lease.Release(ctx) }) // the holder finishes when its context ends
	fmt.Println(locks.Close(ctx))
	_, err = locks.Acquire(ctx, "order:42")
	fmt.Println(err)
	// Output:
	// <nil>
	// latchkit: closed
}

func ExampleLocks_Inspect() {
	locks, ctx := newLocal(), context.Background()
	lease, err := locks.Acquire(ctx, "order:42", core.WithLabel("checkout-7"))
	if err != nil {
		fmt.Println(err)
		return
	}
	info, _ := locks.Inspect(ctx, "order:42")
	fmt.Println(info.Held, info.Kind, info.Holders[0].Label, info.Holders[0].Fence == lease.Fence())
	// Output: true exclusive checkout-7 true
}

func ExampleLocks_ForceRelease() {
	locks, ctx := newLocal(), context.Background()
	stuck, err := locks.Acquire(ctx, "order:42")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(locks.ForceRelease(ctx, "order:42"))
	<-stuck.Context().Done()
	fmt.Println(errors.Is(context.Cause(stuck.Context()), core.ErrLost))
	// Output:
	// <nil>
	// true
}

func ExampleLocks_Waiting() {
	locks, ctx := newLocal(), context.Background()
	lease, err := locks.Acquire(ctx, "order:42")
	if err != nil {
		fmt.Println(err)
		return
	}
	served := make(chan error)
	go func() {
		next, err := locks.Acquire(ctx, "order:42", core.WithWait(time.Minute))
		if err != nil {
			served <- err
			return
		}
		served <- next.Release(ctx)
	}()
	for len(locks.Waiting()) == 0 {
		time.Sleep(time.Millisecond)
	}
	fmt.Println(locks.Waiting()[0].Key, locks.Waiting()[0].Count)
	lease.Release(ctx)
	fmt.Println(<-served)
	// Output:
	// order:42 1
	// <nil>
}

func ExampleLocks_Losses() {
	locks, ctx := newLocal(), context.Background()
	if _, err := locks.Acquire(ctx, "order:42"); err != nil {
		fmt.Println(err)
		return
	}
	locks.ForceRelease(ctx, "order:42")
	for _, lost := range locks.Losses() {
		fmt.Println(lost.Key, lost.Reason, lost.Age() < time.Minute)
	}
	// Output: order:42 forced true
}

// The database records the token before each read, as sqllock.Fence does in a transaction. If it did
// so only at the write, both holders would sell the last piece.
func ExampleLease_Fence() {
	locks, ctx := newLocal(), context.Background()

	// A row of the database. Its fence starts at 1, so that a lease without a token never passes.
	stock, fence := 1, int64(1)
	read := func(lease *core.Lease) (pieces int, ok bool) {
		if lease.Fence() < fence {
			return 0, false
		}
		fence = lease.Fence()
		return stock, true
	}
	write := func(lease *core.Lease, pieces int) (ok bool) {
		if lease.Fence() < fence {
			return false
		}
		stock = pieces
		return true
	}

	paused, err := locks.Acquire(ctx, "sku:lamp", core.WithTTL(300*time.Millisecond), core.WithoutRenewal())
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(read(paused))
	next, err := locks.Acquire(ctx, "sku:lamp", core.WithWait(time.Minute)) // the first has expired
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(read(next))

	fmt.Println("the paused holder sells it:", write(paused, 0))
	fmt.Println("the next holder sells it:", write(next, 0))
	// Output:
	// 1 true
	// 1 true
	// the paused holder sells it: false
	// the next holder sells it: true
}

func ExampleLease_Extend() {
	locks, ctx := newLocal(), context.Background()
	lease, err := locks.Acquire(ctx, "report", core.WithTTL(time.Second), core.WithoutRenewal())
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(lease.Extend(ctx, time.Minute), lease.Remaining() > 30*time.Second)
	// Output: <nil> true
}

func ExampleLease_ReleaseAfter() {
	locks, ctx := newLocal(), context.Background()
	lease, err := locks.Acquire(ctx, "order:42")
	if err != nil {
		fmt.Println(err)
		return
	}
	lease.ReleaseAfter(ctx, time.Minute) // duplicates are rejected for a minute
	_, err = locks.Acquire(ctx, "order:42")
	var busy *core.NotAcquiredError
	fmt.Println(errors.As(err, &busy), busy.Completed)
	// Output: true true
}

func ExampleSetDefault() {
	core.SetDefault(newLocal())
	defer core.SetDefault(nil)
	lease, err := core.Default().Acquire(context.Background(), "order:42")
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(lease.Key())
	// Output: order:42
}

func ExampleLockerFunc() {
	never := core.LockerFunc(func(context.Context, string, ...core.Option) (*core.Lease, error) {
		return nil, core.ErrUnavailable
	})
	err := core.Do(context.Background(), never, "k", func(context.Context) error { return nil })
	fmt.Println(err)
	// Output: latchkit: backend unavailable
}

func ExampleJoinKey() {
	fmt.Println(core.JoinKey("order", "42"))
	fmt.Println(core.JoinKey("a:b", "c") == core.JoinKey("a", "b:c"))
	// Output:
	// order:42
	// false
}

// newLocal returns an in-memory engine, which an example need not close.
func newLocal() *core.Locks {
	locks, err := core.New(core.Local())
	if err != nil {
		panic(err)
	}
	return locks
}

func ExampleLocks_Leases() {
	locks, ctx := newLocal(), context.Background()
	if _, err := locks.Acquire(ctx, "order:42", core.WithLabel("checkout")); err != nil {
		fmt.Println(err)
		return
	}
	if _, err := locks.Acquire(ctx, "catalogue", core.WithShared()); err != nil {
		fmt.Println(err)
		return
	}
	for _, held := range locks.Leases() {
		fmt.Println(held.Key, held.Kind, held.Renewed, held.Age() < time.Minute)
	}
	// Output:
	// order:42 exclusive true true
	// catalogue shared true true
}

func ExampleLease_Kind() {
	ctx := context.Background()
	locks, _ := core.New(core.Local())
	defer locks.Close(ctx)

	lease, err := locks.Acquire(ctx, "catalog", core.WithShared())
	if err != nil {
		fmt.Println(err)
		return
	}
	defer lease.Release(ctx)
	fmt.Println(lease.Kind())
	// Output: shared
}
