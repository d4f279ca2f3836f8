package main

import (
	"context"
	"time"

	"github.com/latchkit/latchkit/core"
)

// handOff measures the time from one engine's Release to the return of another engine's Acquire.
func handOff(b *bench) {
	const key, warmUp = "bench:hot", 20
	addr, counted := b.startRedis()
	ctx := context.Background()

	engines := [2]*core.Locks{newLocks(addr, core.WithWait(core.Forever)), newLocks(addr, core.WithWait(core.Forever))}
	lease, err := engines[0].Acquire(ctx, key)
	check(err)

	type grant struct {
		lease *core.Lease
		at    time.Time
	}
	var handOffs, pings histogram
	for i := range warmUp + 60*b.Rounds {
		if i == warmUp {
			handOffs, pings = histogram{}, histogram{}
		}

		granted := make(chan grant)
		go func() {
			next, err := engines[(i+1)%2].Acquire(ctx, key)
			check(err)
			granted <- grant{next, time.Now()}
		}()
		waitForRemoteWaiter(ctx, engines[i%2], key)

		began := time.Now()
		check(counted[0].Ping(ctx).Err())
		pings.add(time.Since(began))

		began = time.Now()
		check(lease.Release(ctx))
		next := <-granted
		handOffs.add(next.at.Sub(began))
		lease = next.lease
	}

	row := func(title string, h histogram) []string {
		return cells(title, number(h.quantileMillis(0.5)*1e3), number(h.quantileMillis(0.9)*1e3))
	}
	b.table(cells("µs", "median", "p90"), row("from Release to the waiter's return", handOffs), row("one round trip (PING)", pings))
}

// waitForRemoteWaiter returns when key has a waiter that has had time to subscribe and check again.
func waitForRemoteWaiter(ctx context.Context, locks *core.Locks, key string) {
	for ; ; sleepExactly(200 * time.Microsecond) {
		info, err := locks.Inspect(ctx, key)
		check(err)
		if info.Waiters > 0 {
			sleepExactly(2 * time.Millisecond)
			return
		}
	}
}
