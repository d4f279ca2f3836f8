package fallback_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/fallback"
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
