package locktest

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/latchkit/latchkit/core"
)

// handOffCases test a key that changes hands while waiters arrive and leave.
var handOffCases = []testCase{
	{"WaiterAfterTimedOutWaiter", testWaiterAfterTimedOutWaiter},
	{"WokenWaiterCancels", testWokenWaiterCancels},
	{"CancelledWaitersHoldNothing", testCancelledWaitersHoldNothing},
	{"ForceReleaseDuringHandOff", testForceReleaseDuringHandOff},
	{"AcquireAllInAnyOrder", testAcquireAllInAnyOrder},
	{"AcquireAllCancelled", testAcquireAllCancelled},
}

func testWaiterAfterTimedOutWaiter(f *fixture) {
	one, two := f.engine(), f.engine()
	for range 30 {
		lease := f.acquire(one, "k")
		f.wantBusy(two, "k", core.WithWait(3*time.Millisecond))
		got := f.acquireAsync(two, core.WithWait(20*time.Second))
		time.Sleep(10 * time.Millisecond) // the test holds whether or not it waits by now
		f.release(lease)
		f.release(f.awaitLease(wakeTimeout, got))
	}
}

func testWokenWaiterCancels(f *fixture) {
	one, two, three := f.engine(), f.engine(), f.engine()
	for i := range 30 {
		lease := f.acquire(one, "k", core.WithWait(wakeTimeout)) // waits for the rollback by two
		ctx, cancel := context.WithCancel(f.Context())
		gone := make(chan struct{})
		go func() {
			defer close(gone)
			if first, err := two.Acquire(ctx, "k", core.WithWait(core.Forever)); err == nil {
				first.Release(ctx)
			}
		}()
		time.Sleep(5 * time.Millisecond)
		got := f.acquireAsync([]*core.Locks{two, three}[i%2], core.WithWait(20*time.Second))
		time.Sleep(5 * time.Millisecond)
		time.AfterFunc(rand.N(2*time.Millisecond), cancel)
		f.release(lease)
		f.release(f.awaitLease(wakeTimeout, got))
		<-gone
	}
}

func testCancelledWaitersHoldNothing(f *fixture) {
	locks := f.engine()
	for range 100 {
		ctx, cancel := context.WithTimeout(f.Context(), rand.N(time.Millisecond))
		var wg sync.WaitGroup
		for range 3 {
			wg.Go(func() {
				if lease, err := locks.Acquire(ctx, "k", core.WithWait(core.Forever)); err == nil {
					lease.Release(ctx)
				}
			})
		}
		wg.Wait()
		cancel()
		f.release(f.acquire(locks, "k")) // it does not wait, and nobody has the key
	}
}

func testForceReleaseDuringHandOff(f *fixture) {
	f.requireInspect()
	one, two := f.engine(), f.engine()
	for range 20 {
		lease := f.acquire(one, "k")
		got := f.acquireAsync(one, core.WithWait(20*time.Second))
		time.Sleep(rand.N(4 * time.Millisecond))
		forced := make(chan error)
		go func() { forced <- one.ForceRelease(f.Context(), "k") }()
		if err := lease.Release(f.Context()); err != nil {
			f.want(err, core.ErrLost)
		}
		next := f.awaitLease(wakeTimeout, got)
		f.want(<-forced, nil)

		// The waiter got the key before or after the force. Only the backend knows which: a refusal
		// would not tell, because a fallback also refuses until a forced lease has learned of its loss.
		info, err := two.Inspect(f.Context(), "k")
		f.want(err, nil)
		if info.Held {
			f.wantBusy(two, "k")
			f.release(next)
			continue
		}

		select {
		case <-next.Context().Done():
		case <-time.After(wakeTimeout):
			f.Fatal("a lease continues after ForceRelease")
		}

		// A fallback ends the lease first and frees the key afterwards, so that holders never overlap.
		f.release(f.acquire(two, "k", core.WithWait(wakeTimeout)))
		f.want(next.Release(f.Context()), core.ErrLost)
	}
}

func testAcquireAllInAnyOrder(f *fixture) {
	var wg sync.WaitGroup
	for _, keys := range [][]string{{"a", "b"}, {"b", "a", "b"}, {"c", "b", "a"}} {
		locks := f.engine()
		wg.Go(func() {
			for range 30 {
				all, err := core.AcquireAll(f.Context(), locks, keys, core.WithWait(time.Minute))
				if err != nil {
					f.Errorf("acquire %q: %v", keys, err)
					return
				}
				if err := all.Release(f.Context()); err != nil {
					f.Errorf("release %q: %v", keys, err)
				}
			}
		})
	}

	wg.Wait()
}

func testAcquireAllCancelled(f *fixture) {
	one, two := f.engine(), f.engine()
	keys := []string{"{user:1}:a", "{user:1}:b", "{user:1}:c"}
	held := f.acquire(two, keys[1])
	ctx, cancel := context.WithCancel(f.Context())
	got := make(chan error)
	go func() {
		_, err := core.AcquireAll(ctx, one, keys, core.WithWait(core.Forever))
		got <- err
	}()

	f.eventually("it has the first and waits for the second", func() bool { return !f.isFree(two, keys[0]) })
	cancel()
	f.want(<-got, context.Canceled)
	for _, key := range []string{keys[0], keys[2]} {
		f.release(f.awaitLease(wakeTimeout, f.acquireKeyAsync(two, key, core.WithWait(20*time.Second))))
	}

	f.release(held)
}
