package locktest

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// modeCases test read-write locks, semaphores and fair locks.
var modeCases = []testCase{
	{"ReadersShare", testReadersShare},
	{"ReadersWakeTogether", testReadersWakeTogether},
	{"WaitingWriterBlocksReaders", testWaitingWriterBlocksReaders},
	{"WaitingWriterBesideOwnReader", testWaitingWriterBesideOwnReader},
	{"CancelledWriterUnblocksReaders", testCancelledWriterUnblocksReaders},
	{"ReaderDeadlines", testReaderDeadlines},
	{"DowngradeAndUpgrade", testDowngradeAndUpgrade},
	{"LimitUnderContention", testLimitUnderContention},
	{"PermitWakesWaiter", testPermitWakesWaiter},
	{"ExpiredPermit", testExpiredPermit},
	{"DifferentLimits", testDifferentLimits},
	{"ModesExcludeEachOther", testModesExcludeEachOther},
	{"CooldownBesideReaders", testCooldownBesideReaders},
	{"FairOrder", testFairOrder},
	{"FairRetriesDoNotPass", testFairRetriesDoNotPass},
	{"FairNewcomerDoesNotPass", testFairNewcomerDoesNotPass},
	{"FairOrderAfterLongHold", testFairOrderAfterLongHold},
	{"FairUnderContention", testFairUnderContention},
}

func testReadersShare(f *fixture) {
	f.requireMode(core.WithShared())
	one, two := f.engine(), f.engine()
	first := f.acquire(one, "k", core.WithShared())
	second := f.acquire(one, "k", core.WithShared())
	third := f.acquire(two, "k", core.WithShared())
	if first.Fence() != 0 && (second.Fence() <= first.Fence() || third.Fence() <= second.Fence()) {
		f.Errorf("three readers got the fencing tokens %d, %d and %d, want them to increase", first.Fence(), second.Fence(), third.Fence())
	}

	for _, l := range []*core.Locks{one, two} {
		if busy := f.wantBusy(l, "k"); busy.RetryAfter <= 0 {
			f.Errorf("a writer's refusal has RetryAfter %v, want the time left on the readers' leases", busy.RetryAfter)
		}
	}

	f.release(first)
	f.want(first.Release(f.Context()), core.ErrNotHeld)
	f.release(second)
	f.wantBusy(one, "k")
	f.release(third)

	writer := f.acquire(one, "k")
	f.wantBusy(two, "k", core.WithShared())
	f.wantBusy(one, "k", core.WithShared())
	f.release(writer)
	f.release(f.acquire(two, "k", core.WithShared()))
}

func testReadersWakeTogether(f *fixture) {
	f.requireMode(core.WithShared())
	f.requireWaiterCount()
	one, two := f.engine(), f.engine()

	writer := f.acquire(one, "k")
	var got []<-chan *core.Lease
	for i := range 6 {
		got = append(got, f.acquireAsync([]*core.Locks{one, two}[i%2], core.WithShared(), core.WithWait(20*time.Second)))
	}

	f.awaitWaiters(one, 1)
	f.release(writer)
	var held []*core.Lease
	for _, g := range got { // all must hold at the same time
		held = append(held, f.awaitLease(5*time.Second, g))
	}

	for _, lease := range held {
		f.release(lease)
	}
}

func testWaitingWriterBlocksReaders(f *fixture) {
	f.requireMode(core.WithShared())
	f.requireWaiterCount()
	one, two, three := f.engine(), f.engine(), f.engine()

	reader := f.acquire(one, "k", core.WithShared())
	got := f.acquireAsync(two, core.WithWait(20*time.Second))
	f.awaitWaiters(one, 1)
	f.wantBusy(three, "k", core.WithShared())
	f.wantBusy(one, "k", core.WithShared())
	var stop atomic.Bool
	defer stop.Store(true)
	var wg sync.WaitGroup
	for range 4 { // readers that keep coming, two of them at any time
		wg.Go(func() {
			for !stop.Load() {
				lease, err := three.Acquire(f.Context(), "k", core.WithShared(), core.WithWait(50*time.Millisecond))
				if err == nil {
					time.Sleep(20 * time.Millisecond)
					lease.Release(f.Context())
				}
			}
		})
	}

	f.release(reader)
	writer := f.awaitLease(wakeTimeout, got)
	stop.Store(true)
	f.release(writer)
	wg.Wait()
}

// The waiting writer's own process holds a read lock.
func testWaitingWriterBesideOwnReader(f *fixture) {
	f.requireMode(core.WithShared())
	f.requireWaiterCount()
	one, two, three := f.engine(), f.engine(), f.engine()

	first, own := f.acquire(one, "k", core.WithShared()), f.acquire(two, "k", core.WithShared())
	got := f.acquireAsync(two, core.WithWait(20*time.Second))
	f.awaitWaiters(one, 1)
	f.wantBusy(three, "k", core.WithShared())
	f.wantBusy(two, "k", core.WithShared())
	f.release(own)
	f.release(first)

	writer := f.awaitLease(wakeTimeout, got)
	f.wantBusy(two, "k", core.WithShared())
	f.release(writer)
	own = f.acquire(two, "k", core.WithShared())
	got = f.acquireAsync(two, core.WithWait(20*time.Second))
	f.awaitWaiters(one, 1)
	f.release(own)
	f.release(f.awaitLease(wakeTimeout, got))
}

func testCancelledWriterUnblocksReaders(f *fixture) {
	f.requireMode(core.WithShared())
	f.requireWaiterCount()
	one, two, three := f.engine(), f.engine(), f.engine()

	reader := f.acquire(one, "k", core.WithShared())
	ctx, cancel := context.WithCancel(f.Context())
	gone := make(chan error)
	go func() {
		_, err := two.Acquire(ctx, "k", core.WithWait(core.Forever))
		gone <- err
	}()

	f.awaitWaiters(one, 1)
	got := f.acquireAsync(three, core.WithShared(), core.WithWait(20*time.Second))
	f.awaitWaiters(one, 2)
	cancel()
	f.want(<-gone, context.Canceled)
	f.release(f.awaitLease(wakeTimeout, got))
	f.release(reader)
}

func testReaderDeadlines(f *fixture) {
	f.requireMode(core.WithShared())
	one, two := f.engine(), f.engine()
	start := time.Now()
	f.holdAndCrash(driver.Hold{Key: driver.Key{Name: "k"}, Kind: core.Shared, TTL: 1500 * time.Millisecond})
	f.holdAndCrash(driver.Hold{Key: driver.Key{Name: "k"}, Kind: core.Shared, TTL: 300 * time.Millisecond})
	writer := f.acquire(two, "k", core.WithWait(20*time.Second))
	if took := time.Since(start); took < 1400*time.Millisecond {
		f.Errorf("the writer got the lock after %v, want it to wait for a crashed reader's TTL of 1.5 s", took)
	}

	f.release(writer)

	start = time.Now()
	f.holdAndCrash(driver.Hold{Key: driver.Key{Name: "k"}, Kind: core.Shared, TTL: 300 * time.Millisecond})
	f.release(f.acquire(one, "k", core.WithShared(), core.WithTTL(20*time.Second)))
	f.release(f.acquire(two, "k", core.WithWait(20*time.Second)))
	if took := time.Since(start); took > 5*time.Second {
		f.Errorf("a crashed reader of 300 ms blocked the writer for %v, want at most 5 s", took)
	}
}

// waiterTTL is how long a backend keeps the place of a waiter that has stopped polling.
const waiterTTL = 5 * time.Second

func testDowngradeAndUpgrade(f *fixture) {
	f.requireMode(core.WithShared())
	one, two := f.engine(), f.engine()
	writer := f.acquire(one, "k")
	inner, err := one.Acquire(writer.Context(), "k", core.WithShared())
	if err != nil || inner.Fence() != writer.Fence() {
		f.Fatalf("a read lock inside a write lock returned the fencing token %d and the error %v, want the writer's %d",
			inner.Fence(), err, writer.Fence())
	}

	f.release(inner)
	f.wantBusy(two, "k", core.WithShared())
	f.release(writer)

	reader := f.acquire(one, "k", core.WithShared())
	start := time.Now()
	_, err = one.Acquire(reader.Context(), "k", core.WithWait(time.Minute))
	f.want(err, core.ErrInvalidOption)
	f.want(err, core.ErrNotAcquired)
	if took := time.Since(start); took > wakeTimeout {
		f.Errorf("an upgrade was refused after %v, want at most %v", took, wakeTimeout)
	}

	again, err := one.Acquire(reader.Context(), "k", core.WithShared())
	if err != nil {
		f.Fatal(err)
	}

	f.release(reader)
	f.wantBusy(two, "k")
	f.release(again)
	f.release(f.acquire(two, "k"))
}

func testLimitUnderContention(f *fixture) {
	f.requireMode(core.WithLimit(3))
	engines := []*core.Locks{f.engine(), f.engine()}
	var inside, peak atomic.Int64
	var wg sync.WaitGroup
	for i := range 12 {
		wg.Go(func() {
			for range 8 {
				lease, err := engines[i%2].Acquire(f.Context(), "k", core.WithLimit(3), core.WithWait(time.Minute))
				if err != nil {
					f.Errorf("acquire a permit: %v", err)
					return
				}
				n := inside.Add(1)
				for m := peak.Load(); n > m && !peak.CompareAndSwap(m, n); m = peak.Load() {
				}
				time.Sleep(time.Millisecond)
				inside.Add(-1)
				if err := lease.Release(f.Context()); err != nil {
					f.Errorf("release a permit: %v", err)
				}
			}
		})
	}

	wg.Wait()
	if peak.Load() > 3 {
		f.Errorf("%d held at once, want 3 at most", peak.Load())
	}
}

func testPermitWakesWaiter(f *fixture) {
	f.requireMode(core.WithLimit(3))
	f.requireWaiterCount()
	one, two := f.engine(), f.engine()

	for _, waiting := range []*core.Locks{one, two} {
		held := []*core.Lease{f.acquire(one, "k", core.WithLimit(3)), f.acquire(one, "k", core.WithLimit(3)),
			f.acquire(two, "k", core.WithLimit(3))}
		f.wantBusy(waiting, "k", core.WithLimit(3))
		got := f.acquireAsync(waiting, core.WithLimit(3), core.WithWait(20*time.Second))
		f.awaitWaiters(one, 1)
		f.release(held[0])
		held[0] = f.awaitLease(wakeTimeout, got)
		for _, lease := range held {
			f.release(lease)
		}
	}
}

func testExpiredPermit(f *fixture) {
	f.requireMode(core.WithLimit(2))
	one, two := f.engine(), f.engine()
	expired := f.acquire(one, "own", core.WithLimit(2), core.WithTTL(shortTTL), core.WithoutRenewal())
	f.wantEnded(expired, core.ErrLost)
	f.want(expired.Release(f.Context()), core.ErrLost)
	f.holdAndCrash(driver.Hold{Key: driver.Key{Name: "k"}, Kind: core.Limited, Limit: 2, TTL: 300 * time.Millisecond})
	other := f.acquire(one, "k", core.WithLimit(2), core.WithTTL(20*time.Second))
	third := f.awaitLease(3*time.Second, f.acquireAsync(two, core.WithLimit(2), core.WithWait(20*time.Second)))
	f.wantBusy(two, "k", core.WithLimit(2))
	f.release(other)
	f.release(third)
}

func testDifferentLimits(f *fixture) {
	f.requireMode(core.WithLimit(2))
	one, two := f.engine(), f.engine()
	first := f.acquire(one, "k", core.WithLimit(1))
	f.wantBusy(two, "k", core.WithLimit(1))
	second := f.acquire(two, "k", core.WithLimit(2))
	f.wantBusy(one, "k", core.WithLimit(2))
	third := f.acquire(one, "k", core.WithLimit(3))
	for _, lease := range []*core.Lease{first, second, third} {
		f.release(lease)
	}
}

func testModesExcludeEachOther(f *fixture) {
	modes := f.supportedModes()
	one, two := f.engine(), f.engine()
	for name, opts := range modes {
		lease := f.acquire(one, "k", opts...)
		for other, theirs := range modes {
			if other != name {
				f.wantBusy(two, "k", theirs...)
				f.wantBusy(one, "k", theirs...)
			}
		}
		f.release(lease)
	}
}

func testCooldownBesideReaders(f *fixture) {
	f.requireMode(core.WithShared())
	one, two := f.engine(), f.engine()
	first, second := f.acquire(one, "k", core.WithShared()), f.acquire(two, "k", core.WithShared())
	if first.Degraded() {
		f.release(first)
		f.release(second)
		f.Skip("in an outage, Close would wait for the whole cooldown")
	}

	if err := first.ReleaseAfter(f.Context(), 20*time.Second); err != nil {
		f.Fatal(err)
	}

	f.wantBusy(one, "k", core.WithShared())
	f.release(second)
	for _, opts := range [][]core.Option{nil, {core.WithShared()}} {
		if busy := f.wantBusy(two, "k", opts...); !busy.Completed || busy.RetryAfter > 20*time.Second {
			f.Errorf("refusal is %+v, want completed", busy)
		}
	}
}

func testFairOrder(f *fixture) {
	f.requireMode(core.WithFair())
	queue := f.spyOnQueue()
	// More waiters than engines: each engine must keep the places of several.
	engines := []*core.Locks{f.engine(), f.engine(), f.engine()}

	holder := f.engine()
	lease := f.acquire(holder, "k")
	if lease.Degraded() {
		f.release(lease)
		f.Skip("degraded locks are not fair")
	}

	var mu sync.Mutex
	var order []int
	var wg sync.WaitGroup
	for i := range 9 {
		wg.Go(func() {
			lease, err := engines[(i*2)%3].Acquire(f.Context(), "k", core.WithFair(), core.WithWait(time.Minute))
			if err != nil {
				f.Errorf("fair waiter %d: %v", i, err)
				return
			}
			mu.Lock()
			order = append(order, i)
			mu.Unlock()
			if err := lease.Release(f.Context()); err != nil {
				f.Errorf("fair waiter %d: %v", i, err)
			}
		})
		queue.awaitArrivals(f, i+1)
	}

	f.release(lease)
	wg.Wait()
	for i, n := range order {
		if i != n {
			f.Fatalf("fair waiters were served in the order %v, want the order of arrival, 0 to 8", order)
		}
	}
}

// queueSpy wraps a Backend and records which waiters were given a place in the queue.
type queueSpy struct {
	core.Backend
	mu      sync.Mutex
	tickets map[string]bool
}

// spyOnQueue puts a queueSpy under the engines that are created from now on.
func (f *fixture) spyOnQueue() *queueSpy {
	l := &queueSpy{Backend: f.backend, tickets: map[string]bool{}}
	f.backend = l
	return l
}

func (l *queueSpy) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	g, err := l.Backend.Acquire(ctx, h)
	l.mu.Lock()
	defer l.mu.Unlock()
	if h.Turn != "" && errors.Is(err, core.ErrNotAcquired) {
		l.tickets[h.Turn] = true
	}
	return g, err
}

// awaitArrivals waits until n waiters have been queued.
func (l *queueSpy) awaitArrivals(f *fixture, n int) {
	f.Helper()
	f.eventually("the waiters are queued", func() bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		return len(l.tickets) >= n
	})
}

func testFairRetriesDoNotPass(f *fixture) {
	f.requireMode(core.WithFair())
	f.requireWaiterCount()
	one, two, three := f.engine(), f.engine(), f.engine()

	lease := f.acquire(one, "k")
	got := f.acquireAsync(two, core.WithFair(), core.WithWait(time.Minute))
	f.awaitWaiters(one, 1)
	var wg sync.WaitGroup
	var stop atomic.Bool
	defer stop.Store(true)
	var tried, passed atomic.Int64
	for range 3 {
		wg.Go(func() {
			for ; !stop.Load(); tried.Add(1) {
				lease, err := three.Acquire(f.Context(), "k", core.WithFair(), core.WithWait(20*time.Millisecond))
				if err == nil {
					passed.Add(1)
					lease.Release(f.Context())
				}
			}
		})
	}

	f.eventually("the others have retried many times", func() bool { return tried.Load() >= 60 })
	f.release(lease)
	first := f.awaitLease(time.Minute, got) // the time depends on the machine, but the order does not
	if n := passed.Load(); n > 0 {
		f.Errorf("%d later waiters went first by retrying, want none", n)
	}

	f.release(first)
	// Abandoned places must be removed at once, not when they expire.
	stop.Store(true)
	wg.Wait()
	f.release(f.awaitLease(waiterTTL*3/5, f.acquireAsync(two, core.WithFair(), core.WithWait(time.Minute))))
}

func testFairNewcomerDoesNotPass(f *fixture) {
	f.requireMode(core.WithFair())
	f.requireWaiterCount()
	one, two, three := f.engine(), f.engine(), f.engine()

	lease := f.acquire(one, "k")
	ctx, cancel := context.WithCancel(f.Context())
	gone := make(chan error)
	go func() {
		_, err := two.Acquire(ctx, "k", core.WithFair(), core.WithWait(core.Forever))
		gone <- err
	}()

	f.awaitWaiters(one, 1)
	got := f.acquireAsync(three, core.WithFair(), core.WithWait(time.Minute))
	f.awaitWaiters(one, 2)
	cancel()
	f.want(<-gone, context.Canceled)
	f.release(lease)

	third := f.awaitLease(wakeTimeout, got)
	f.wantBusy(one, "k", core.WithFair())
	f.release(third)
}

func testFairOrderAfterLongHold(f *fixture) {
	f.requireMode(core.WithFair())
	f.requireWaiterCount()
	if testing.Short() {
		f.Skip("takes longer than waiterTTL")
	}

	queue := f.spyOnQueue()
	one, two, three := f.engine(), f.engine(), f.engine()
	lease := f.acquire(one, "k", core.WithFair())
	// The first waits behind a lease of its own process, and must still get a place in the backend.
	first := f.acquireAsync(one, core.WithFair(), core.WithWait(time.Minute))
	queue.awaitArrivals(f, 1)
	second := f.acquireAsync(two, core.WithFair(), core.WithWait(time.Minute))
	queue.awaitArrivals(f, 2)
	time.Sleep(waiterTTL + waiterTTL/2) // their places expire unless they refresh them
	third := f.acquireAsync(three, core.WithFair(), core.WithWait(time.Minute))
	queue.awaitArrivals(f, 3)
	f.release(lease)

	next := f.awaitLease(wakeTimeout, first)
	for _, got := range []<-chan *core.Lease{second, third} {
		select {
		case <-got:
			f.Fatal("a later waiter went first")
		case <-time.After(50 * time.Millisecond):
		}
		f.release(next)
		next = f.awaitLease(wakeTimeout, got)
	}

	f.release(next)
}

func testFairUnderContention(f *fixture) {
	f.requireMode(core.WithFair())
	engines := []*core.Locks{f.engine(), f.engine()}
	var inside atomic.Int64
	var last int64
	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() {
			for range 5 {
				lease, err := engines[i%2].Acquire(f.Context(), "k", core.WithFair(), core.WithWait(time.Minute))
				if err != nil {
					f.Errorf("acquire under contention: %v", err)
					return
				}
				if n := inside.Add(1); n != 1 {
					f.Errorf("the fair lock has %d holders at once, want 1", n)
				}
				if fence := lease.Fence(); fence != 0 && fence <= last {
					f.Errorf("the fencing token is %d, want more than the previous holder's %d", fence, last)
				} else {
					last = fence
				}
				inside.Add(-1)
				if err := lease.Release(f.Context()); err != nil {
					f.Errorf("release under contention: %v", err)
				}
			}
		})
	}

	wg.Wait()
}
