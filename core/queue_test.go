package core_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// Workers return their permit and ask again at once. They are served round robin.
func TestLimit_ServesInOrderOfArrival(t *testing.T) {
	for _, limit := range []int{1, 3} {
		t.Run(fmt.Sprint("limit ", limit), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks := newLocks(t, core.Local(), core.WithLimit(limit), core.WithWait(core.Forever))
				var mu sync.Mutex
				var arrived, served []int
				record := func(order *[]int, worker int) {
					mu.Lock()
					defer mu.Unlock()
					*order = append(*order, worker)
				}

				var wg sync.WaitGroup
				for worker := range 8 {
					wg.Go(func() {
						for range 20 {
							record(&arrived, worker)
							lease := acquire(t, locks, "pool")
							record(&served, worker)
							time.Sleep(10 * time.Millisecond)
							release(t, lease)
						}
					})
					time.Sleep(time.Microsecond)
				}
				wg.Wait()
				if !slices.Equal(arrived, served) {
					t.Errorf("arrived %v\n served %v", arrived, served)
				}
			})
		})
	}
}

func TestFair_ReleaseWakesOneWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var attempts atomic.Int32
		locks := newLocks(t, hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
			if call == "acquire" {
				attempts.Add(1)
			}
			return nil
		}}, core.WithFair(), core.WithLimit(2), core.WithWait(core.Forever))

		const waiters = 500
		var wg sync.WaitGroup
		for range waiters {
			wg.Go(func() {
				lease := acquire(t, locks, "pool")
				time.Sleep(100 * time.Microsecond)
				release(t, lease)
			})
		}
		wg.Wait()
		if n := attempts.Load(); n > 6*waiters {
			t.Errorf("%d attempts for %d permits", n, waiters)
		}
	})
}

// Waiters beyond the backend's share of the queue cost nothing, and keep their order.
func TestFair_LongQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var attempts atomic.Int32
		locks := newLocks(t, hookedBackend{core.Local(), func(string, driver.Hold) error {
			attempts.Add(1)
			return nil
		}}, core.WithFair(), core.WithWait(time.Minute))
		holder := acquire(t, locks, "k")

		const waiters = 2500
		var served []int // guarded by the lock
		var wg sync.WaitGroup
		for i := range waiters {
			wg.Go(func() {
				lease := acquire(t, locks, "k")
				served = append(served, i)
				time.Sleep(time.Microsecond)
				release(t, lease)
			})
			synctest.Wait()
		}

		attempts.Store(0)
		time.Sleep(time.Second)
		if n, waiting := attempts.Load(), locks.Waiting()[0].Count; n > 3500 || waiting != waiters {
			t.Errorf("%d heartbeats in a second for %d waiters", n, waiting)
		}
		_, err := locks.Acquire(t.Context(), "k", core.WithWait(time.Millisecond))
		wantErr(t, err, core.ErrNotAcquired)

		release(t, holder)
		wg.Wait()
		if len(served) != waiters || !slices.IsSorted(served) {
			t.Errorf("%d waiters were served; in order: %v", len(served), slices.IsSorted(served))
		}
	})
}

// Readers come and go constantly, so a release is always in flight. That does not block a waiter.
func TestShared_WaiterEntersBesideBusyReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, localWithLatency(time.Millisecond))
		var readers sync.WaitGroup
		defer readers.Wait()
		ctx, stop := context.WithCancel(context.Background())
		defer stop()
		for range 50 {
			readers.Go(func() {
				for ctx.Err() == nil {
					release(t, acquire(t, locks, "order:42", core.WithShared()))
				}
			})
		}
		time.Sleep(20 * time.Millisecond)
		for range 10 {
			lease := acquire(t, locks, "order:42", core.WithShared(), core.WithWait(time.Second))
			release(t, lease)
		}
	})
}

// Callers use different limits, as they do during a deployment.
func TestLimit_SmallerLimitBlocksNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		locks, elsewhere := newLocks(t, store), newLocks(t, store)
		for range 5 {
			acquire(t, elsewhere, "k", core.WithLimit(5))
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _, _ = locks.Acquire(ctx, "k", core.WithLimit(3), core.WithWait(core.Forever)) }()
		synctest.Wait()
		began := time.Now()
		for range 100 {
			release(t, acquire(t, locks, "k", core.WithLimit(10), core.WithWait(time.Minute)))
		}
		if took := time.Since(began); took > 0 {
			t.Errorf("100 permits that were free took %v", took)
		}
	})
}
