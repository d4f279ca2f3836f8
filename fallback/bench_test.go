package fallback_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// BenchmarkAcquire measures an Acquire and its Release on an in-memory backend: alone, behind a
// fallback, and during an outage.
func BenchmarkAcquire(b *testing.B) {
	failing := newStore()
	failing.set("", down)
	for name, backend := range map[string]core.Backend{"alone": core.Local(), "behind": fallback.Wrap(core.Local()), "outage": fallback.Wrap(failing)} {
		b.Run(name, func(b *testing.B) {
			locks, err := core.New(backend)
			if err != nil {
				b.Fatal(err)
			}
			ctx := context.Background()
			defer locks.Close(ctx)
			pair := func() {
				lease, err := locks.Acquire(ctx, "order:42")
				if err != nil {
					b.Fatal(err)
				}
				lease.Release(ctx)
			}
			pair()
			b.ReportAllocs()
			for b.Loop() {
				pair()
			}
		})
	}
}

// BenchmarkWriteBack measures how long a Redis that is 1 ms away takes to get the 20,000 responses
// of an outage, from the probe that finds it healthy. s-until-closed also includes the wait of Close.
func BenchmarkWriteBack(b *testing.B) {
	const responses = 20_000
	server := redistest.Start(b)
	proxy, direct := server.Proxy(b), server.Client()

	for range b.N {
		b.StopTimer()
		direct.FlushAll(b.Context())
		proxy.Refuse()
		locks := newEngine(b, fallback.Wrap(core.Redis(proxy.NewClient(func(o *redis.Options) { o.DialerRetries = 1 }))))
		release(b, acquire(b, locks, "opens the breaker", waitLong))
		completeOrders(b, locks, 0, responses, make([]byte, 1<<10))

		proxy.Restore()
		proxy.Latency(time.Millisecond)
		testwait.Until(b, "the probe", func() bool { return breakerStates(locks)[""] != "open" })
		b.StartTimer()
		began := time.Now()
		testwait.Until(b, "the write-back", func() bool { return direct.DBSize(b.Context()).Val() >= responses })

		b.StopTimer()
		if err := locks.Close(b.Context()); err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(time.Since(began).Seconds(), "s-until-closed")
	}
}

// BenchmarkReaders measures one more reader of a key that has many. Compare the two sizes.
func BenchmarkReaders(b *testing.B) {
	for _, readers := range []int{1000, 10_000} {
		b.Run(fmt.Sprint(readers), func(b *testing.B) {
			backend := fallback.Wrap(core.Local())
			join := func() driver.Hold {
				h := driver.Hold{Key: driver.Key{Name: "k"}, Owner: driver.NewOwner(), Kind: driver.Shared, TTL: time.Hour}
				if _, err := backend.Acquire(b.Context(), h); err != nil {
					b.Fatal(err)
				}
				return h
			}
			for range readers {
				join()
			}

			for b.Loop() {
				if _, err := backend.Release(b.Context(), join(), driver.After{}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
