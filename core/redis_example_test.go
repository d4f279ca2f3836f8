package core_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
)

// A migrated service shares locks with one that still uses SETNX and GETSET.
func ExampleTimestamp() {
	rdb := redis.NewClient(&redis.Options{Addr: "localhost:6379", DialerRetries: 1})
	defer rdb.Close()

	ctx := context.Background()
	locks, err := core.New(core.Timestamp(rdb)) // no prefix, because both must use the same keys
	if err != nil {
		fmt.Println(err)
		return
	}
	defer locks.Close(ctx)

	lease, err := locks.Acquire(ctx, "order:42", core.WithTTL(time.Minute))
	if err != nil {
		fmt.Println(err)
		return
	}
	taken, _ := rdb.SetNX(ctx, "order:42", time.Now().Add(time.Minute).UnixMilli(), 0).Result()
	fmt.Println("SETNX succeeds while the lease is held:", taken)
	fmt.Println(lease.Release(ctx))

	taken, _ = rdb.SetNX(ctx, "order:42", time.Now().Add(time.Minute).UnixMilli(), 0).Result()
	fmt.Println("SETNX succeeds after the release:", taken)
	_, err = locks.Acquire(ctx, "order:42")
	fmt.Println("Acquire is refused after SETNX:", errors.Is(err, core.ErrNotAcquired))
}

// Waiting for a replica costs latency, and makes it unlikely that a failover loses the lock.
func ExampleWithReplicas() {
	rdb := redis.NewClient(&redis.Options{Addr: "localhost:6379", DialerRetries: 1}) // a server without replicas
	defer rdb.Close()

	ctx := context.Background()
	locks, err := core.New(core.Redis(rdb), core.WithPrefix("shop:lock:"))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer locks.Close(ctx)
	_, err = locks.Acquire(ctx, "order:42", core.WithReplicas(1, 10*time.Millisecond))
	fmt.Println("unavailable:", errors.Is(err, core.ErrUnavailable))
}
