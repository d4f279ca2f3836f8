package core_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// scaleWorkloads each perform n operations on one key or one call, and return the time for them.
var scaleWorkloads = []struct {
	name string
	run  func(b *testing.B, locks *core.Locks, n int) time.Duration
}{
	{"readers", func(b *testing.B, locks *core.Locks, n int) time.Duration {
		return timed(func() { releaseAll(b, holdMany(b, locks, n, core.WithShared())) })
	}},
	{"permits", func(b *testing.B, locks *core.Locks, n int) time.Duration {
		return timed(func() { releaseAll(b, holdMany(b, locks, n, core.WithLimit(n))) })
	}},
	{"waiting-readers", func(b *testing.B, locks *core.Locks, n int) time.Duration {
		return drainQueue(b, locks, n, core.WithShared())
	}},
	{"waiting-permits", func(b *testing.B, locks *core.Locks, n int) time.Duration {
		return drainQueue(b, locks, n, core.WithLimit(4))
	}},
	{"fair-permits", func(b *testing.B, locks *core.Locks, n int) time.Duration {
		return drainQueue(b, locks, n, core.WithLimit(4), core.WithFair())
	}},
	{"joined", func(b *testing.B, locks *core.Locks, n int) time.Duration {
		exporter := acquire(b, locks, "k")
		defer release(b, exporter)
		ctx := contextWithToken(b, export(b, exporter))
		return timed(func() {
			leases := make([]*core.Lease, n)
			for i := range leases {
				var err error
				leases[i], err = locks.Acquire(ctx, "k")
				must(b, err)
			}
			releaseAll(b, leases)
		})
	}},
	{"AcquireAll", func(b *testing.B, locks *core.Locks, n int) time.Duration {
		keys := make([]string, n)
		for i := range keys {
			keys[i] = fmt.Sprint("order:", i)
		}
		return timed(func() { must(b, acquireAll(b, locks, keys).Release(context.Background())) })
	}},
	{"ForceRelease", func(b *testing.B, locks *core.Locks, n int) time.Duration {
		holdMany(b, locks, n, core.WithShared())
		return timed(func() { must(b, locks.ForceRelease(context.Background(), "k")) })
	}},
}

// BenchmarkScale compares the cost of one operation among 1,000 holders or waiters with its cost
// among 10,000. The ratio should be near 1.
func BenchmarkScale(b *testing.B) {
	for _, name := range []string{"local", "redis"} {
		b.Run(name, func(b *testing.B) {
			backend := core.Local()
			if name == "redis" {
				backend = core.Redis(redistest.Start(b).Client())
			}

			for _, workload := range scaleWorkloads {
				b.Run(workload.name, func(b *testing.B) {
					compareScales(b, func(n int) time.Duration {
						locks := newLocks(b, backend, core.WithTTL(10*time.Minute), core.WithLogger(slog.New(slog.DiscardHandler)))
						defer locks.Close(b.Context())
						runtime.GC()
						return workload.run(b, locks, n)
					})
				})
			}
		})
	}
}

// BenchmarkScaleCompletions is BenchmarkScale for the results of one key that an outage keeps from
// being stored. The backend reports each as lost, and a caller tries the key after each report.
func BenchmarkScaleCompletions(b *testing.B) {
	compareScales(b, func(n int) time.Duration {
		recovered := make(chan struct{})
		var releases sync.WaitGroup
		backend := &reporterBackend{Backend: hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
			if call == "release" {
				releases.Done()
				<-recovered
			}
			return nil
		}}}
		locks := newLocks(b, backend, core.WithTTL(10*time.Minute))

		leases := holdMany(b, locks, n, core.WithShared())
		releases.Add(n)
		var completed sync.WaitGroup
		for _, lease := range leases {
			completed.Go(func() { _ = lease.ReleaseAfter(b.Context(), time.Hour) })
		}
		releases.Wait()
		defer completed.Wait()
		defer close(recovered)

		runtime.GC()
		return timed(func() {
			for _, lease := range slices.Backward(leases[1:]) {
				backend.notify(driver.Lost{Key: driver.Key{Name: "k"}, Owner: lease.Owner(), Err: driver.ErrTaken})
				if _, err := locks.Acquire(b.Context(), "k"); !errors.Is(err, core.ErrNotAcquired) {
					b.Fatal("the key is not completed:", err)
				}
			}
		})
	})
}

// compareScales reports the time of one operation among 10,000, and its ratio to that among 1,000.
// Both sizes perform the same number of operations, so that both include garbage collections.
func compareScales(b *testing.B, measure func(n int) time.Duration) {
	var small, large time.Duration
	for range b.N {
		for range 10 {
			small += measure(1000)
		}
		large += measure(10_000)
	}
	b.ReportMetric(float64(large)/float64(b.N)/10_000, "ns/op")
	b.ReportMetric(float64(large)/float64(small), "10k/1k")
}

func timed(fn func()) time.Duration {
	began := time.Now()
	fn()
	return time.Since(began)
}

func holdMany(b *testing.B, locks *core.Locks, n int, mode core.Option) []*core.Lease {
	leases := make([]*core.Lease, n)
	for i := range leases {
		leases[i] = acquire(b, locks, "k", mode)
	}
	return leases
}

func releaseAll(b *testing.B, leases []*core.Lease) {
	for _, lease := range leases {
		release(b, lease)
	}
}

// drainQueue queues n waiters behind a writer, and returns the time that it takes to serve them.
func drainQueue(b *testing.B, locks *core.Locks, n int, opts ...core.Option) time.Duration {
	writer := acquire(b, locks, "k")
	opts = append(opts, core.WithWait(core.Forever))

	var wg sync.WaitGroup
	for range n {
		wg.Go(func() {
			lease, err := locks.Acquire(b.Context(), "k", opts...)
			if err == nil {
				err = lease.Release(b.Context())
			}
			if err != nil {
				b.Error(err)
			}
		})
	}
	testwait.Until(b, "all are waiting", func() bool {
		waiting := locks.Waiting()
		return len(waiting) == 1 && waiting[0].Count == n
	})

	return timed(func() {
		release(b, writer)
		wg.Wait()
	})
}

// BenchmarkScaleMemory reports the heap that this process uses for one lease.
func BenchmarkScaleMemory(b *testing.B) {
	heap := func() float64 {
		runtime.GC()
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	locks := newLocks(b, core.Redis(redistest.Start(b).Client()), core.WithTTL(10*time.Minute))

	for range b.N {
		leases := make([]*core.Lease, 10_000)
		before := heap()
		for i := range leases {
			leases[i] = acquire(b, locks, fmt.Sprint("order:", i))
		}
		b.ReportMetric((heap()-before)/float64(len(leases)), "B/lease")
		releaseAll(b, leases)
	}
}

// BenchmarkUncontended measures the engine's own cost for one lock and release.
func BenchmarkUncontended(b *testing.B) {
	locks := newLocks(b, core.Local())
	ctx := context.Background()
	b.ReportAllocs()
	for b.Loop() {
		lease, err := locks.Acquire(ctx, "order:42")
		if err != nil || lease.Release(ctx) != nil {
			b.Fatal("the lock failed", err)
		}
	}
}
