package fallback_test

import (
	"context"
	"testing"

	"github.com/latchkit/latchkit/core"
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
