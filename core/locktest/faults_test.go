package locktest_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// These tests show what a user sees when the backend is slow, fails or loses replies. They run on a
// fake clock.

// faulty is a backend behind an unreliable network. Each engine over it stands for a process.
type faulty struct {
	core.Backend
	latency time.Duration // in each direction
	// before and after run around each call. An error from either replaces its result.
	before func(call string, h driver.Hold) error
	after  func(call string, h driver.Hold) error
	watch  func() (deaf bool)
	calls  atomic.Int64
}

func newFaulty() *faulty {
	nothing := func(string, driver.Hold) error { return nil }
	return &faulty{Backend: core.Local(), latency: time.Millisecond, before: nothing, after: nothing, watch: func() bool { return false }}
}

func (f *faulty) roundTrip(call string, h driver.Hold, do func() error) error {
	f.calls.Add(1)
	time.Sleep(f.latency)
	if err := f.before(call, h); err != nil {
		return err
	}
	err := do()
	time.Sleep(f.latency)
	if lost := f.after(call, h); lost != nil {
		return lost
	}
	return err
}

func (f *faulty) Acquire(ctx context.Context, h driver.Hold) (grant driver.Grant, err error) {
	err = f.roundTrip("acquire", h, func() (err error) { grant, err = f.Backend.Acquire(ctx, h); return err })
	return grant, err
}

func (f *faulty) Extend(ctx context.Context, h driver.Hold) (grant driver.Grant, err error) {
	err = f.roundTrip("extend", h, func() (err error) { grant, err = f.Backend.Extend(ctx, h); return err })
	return grant, err
}

func (f *faulty) Release(ctx context.Context, h driver.Hold, after driver.After) (others bool, err error) {
	err = f.roundTrip("release", h, func() (err error) { others, err = f.Backend.Release(ctx, h, after); return err })
	return others, err
}

func (f *faulty) Watch(key driver.Key, wake func(turn string)) (stop func()) {
	if f.watch() {
		return func() {}
	}
	return f.Backend.Watch(key, wake)
}

// process returns an engine over f that is closed with the test.
func (f *faulty) process(t *testing.T, opts ...core.Option) *core.Locks {
	t.Helper()
	locks, err := core.New(f, opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := locks.Close(context.Background()); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return locks
}

func acquire(t *testing.T, l core.Locker, key string, opts ...core.Option) *core.Lease {
	t.Helper()
	lease, err := l.Acquire(context.Background(), key, opts...)
	if err != nil {
		t.Fatalf("acquire: %v", err)
	}
	return lease
}

func release(t *testing.T, leases ...*core.Lease) {
	t.Helper()
	for _, lease := range leases {
		if err := lease.Release(context.Background()); err != nil {
			t.Errorf("release: %v", err)
		}
	}
}

func wantError(t *testing.T, err, target error) {
	t.Helper()
	if !errors.Is(err, target) {
		t.Fatalf("got error %v, want %v", err, target)
	}
}

// wantWithin fails the test if fn takes longer than limit.
func wantWithin(t *testing.T, limit time.Duration, fn func()) {
	t.Helper()
	start := time.Now()
	fn()
	if took := time.Since(start); took > limit {
		t.Errorf("it took %v, want %v at most", took, limit)
	}
}

func TestAcquire_LostReplyIsRolledBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := newFaulty()
		lost := false
		backend.after = func(call string, _ driver.Hold) error {
			if call == "acquire" && !lost {
				lost = true
				return driver.ErrUnavailable
			}
			return nil
		}
		one, two := backend.process(t), backend.process(t)
		wantWithin(t, time.Second, func() { release(t, acquire(t, one, "k", core.WithWait(time.Minute))) })
		wantWithin(t, time.Second, func() { release(t, acquire(t, two, "k", core.WithWait(time.Minute))) })
	})
}

func TestAcquire_CancelledAtAnyMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := newFaulty()
		var extended atomic.Int64
		backend.before = func(call string, _ driver.Hold) error {
			if call == "extend" {
				extended.Add(1)
			}
			return nil
		}
		one, two := backend.process(t), backend.process(t)
		for range 1000 {
			stay := rand.N(8 * time.Millisecond)
			ctx, cancel := context.WithTimeout(t.Context(), stay)
			var lease *core.Lease
			wantWithin(t, stay, func() {
				var err error
				if lease, err = one.Acquire(ctx, "k", core.WithWait(core.Forever)); err != nil {
					wantError(t, err, context.DeadlineExceeded)
				}
			})
			cancel()
			wantError(t, lease.Release(ctx), nil)
			release(t, acquire(t, one, "k")) // it does not wait, and must not be refused
		}
		wantWithin(t, 20*time.Millisecond, func() { release(t, acquire(t, two, "k", core.WithWait(time.Minute))) })
		time.Sleep(time.Minute)
		if n := extended.Load(); n > 0 {
			t.Errorf("%d renewals of what nobody holds", n)
		}
	})
}

func TestRenewal_RetriedInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := newFaulty()
		var failed atomic.Int64
		backend.before = func(call string, h driver.Hold) error {
			if call == "extend" && h.Key.Name == "order:7" && failed.Add(1) <= 2 {
				return driver.ErrUnavailable
			}
			return nil
		}
		locks := backend.process(t)
		var leases []*core.Lease
		for i := range 500 {
			leases = append(leases, acquire(t, locks, fmt.Sprint("order:", i)))
		}
		time.Sleep(5 * time.Minute)
		for _, lease := range leases {
			if err := context.Cause(lease.Context()); err != nil {
				t.Errorf("the lease on %s ended with %v, want it to be held", lease.Key(), err)
			}
		}
		release(t, leases...)
	})
}

func TestRenewal_OutageLongerThanTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := newFaulty()
		var down atomic.Bool
		backend.before = func(string, driver.Hold) error {
			if down.Load() {
				return driver.ErrUnavailable
			}
			return nil
		}
		locks := backend.process(t)
		lease := acquire(t, locks, "k", core.WithTTL(30*time.Second))
		down.Store(true)
		wantWithin(t, 30*time.Second, func() { <-lease.Context().Done() })
		if n := backend.calls.Load(); n > 100 {
			t.Errorf("%d tries to renew one lease", n)
		}
		wantError(t, context.Cause(lease.Context()), core.ErrLost)
		wantError(t, lease.Release(t.Context()), core.ErrLost)
		down.Store(false)
		next := acquire(t, locks, "k", core.WithWait(time.Minute))
		time.Sleep(5 * time.Minute)
		if err := context.Cause(next.Context()); err != nil {
			t.Errorf("the next lease was not renewed: %v", err)
		}
		release(t, next)
	})
}

func TestRelease_BackendHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := newFaulty()
		var hangs atomic.Bool
		var extended atomic.Int64
		backend.before = func(call string, _ driver.Hold) error {
			if call == "extend" {
				extended.Add(1)
			}
			if hangs.Load() {
				time.Sleep(driver.TripLimit - backend.latency)
				return driver.ErrUnavailable
			}
			return nil
		}
		one, two := backend.process(t), backend.process(t)
		lease := acquire(t, one, "k", core.WithTTL(time.Hour))
		hangs.Store(true)
		wantWithin(t, driver.TripLimit, func() { wantError(t, lease.Release(t.Context()), core.ErrUnavailable) })
		time.Sleep(20 * time.Second)
		hangs.Store(false)
		wantWithin(t, 30*time.Second, func() { release(t, acquire(t, two, "k", core.WithWait(time.Hour))) })
		if extended.Load() > 0 {
			t.Error("it was renewed after its release")
		}
	})
}

func TestWait_ReleaseBeforeSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := newFaulty()
		one, two := backend.process(t), backend.process(t)
		lease := acquire(t, one, "k")
		backend.watch = func() bool {
			release(t, lease)
			return false
		}
		wantWithin(t, 20*time.Millisecond, func() { release(t, acquire(t, two, "k", core.WithWait(time.Minute))) })
	})
}

func TestWait_PollsWithoutWakeups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := newFaulty()
		backend.watch = func() bool { return true }
		one, two := backend.process(t), backend.process(t)
		lease := acquire(t, one, "k")
		time.AfterFunc(10*time.Second, func() { release(t, lease) })
		wantWithin(t, 13*time.Second+10*time.Millisecond, func() { release(t, acquire(t, two, "k", core.WithWait(time.Minute))) })
	})
}

func TestWait_FewBackendCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := newFaulty()
		one, two := backend.process(t), backend.process(t)
		lease := acquire(t, one, "k", core.WithTTL(time.Hour))
		var wg sync.WaitGroup
		for range 500 {
			wg.Go(func() {
				_, err := two.Acquire(t.Context(), "k", core.WithWait(time.Minute))
				if !errors.Is(err, core.ErrNotAcquired) {
					t.Errorf("after the wait: %v", err)
				}
			})
		}
		wantWithin(t, time.Minute+time.Second, wg.Wait)
		if n := backend.calls.Load(); n > 600 {
			t.Errorf("500 waiters made %d calls in a minute", n)
		}
		release(t, lease)
	})
}

func TestAcquireAll_OneReleaseFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := newFaulty()
		var failed atomic.Bool
		backend.before = func(call string, h driver.Hold) error {
			if call == "release" && h.Key.Name == "b" && failed.CompareAndSwap(false, true) {
				return driver.ErrUnavailable
			}
			return nil
		}
		one, two := backend.process(t), backend.process(t)
		all, err := core.AcquireAll(t.Context(), one, []string{"a", "b", "c"})
		wantError(t, err, nil)
		wantError(t, all.Release(t.Context()), core.ErrUnavailable)
		release(t, acquire(t, two, "a"), acquire(t, two, "c"))
		wantWithin(t, time.Second, func() { release(t, acquire(t, two, "b", core.WithWait(time.Minute))) })
	})
}

func TestAcquire_ThousandReadersInParallel(t *testing.T) {
	for kind, opt := range map[string]core.Option{"readers": core.WithShared(), "permits": core.WithLimit(1000)} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks := newFaulty().process(t)
				leases := make([]*core.Lease, 1000)
				var wg sync.WaitGroup
				for i := range leases {
					wg.Go(func() { leases[i] = acquire(t, locks, "k", opt) })
				}
				wantWithin(t, 10*time.Millisecond, wg.Wait)
				release(t, leases...)
			})
		})
	}
}

func TestHandOff_InheritsNoOptions(t *testing.T) {
	type options = []core.Option
	for name, c := range map[string]struct {
		first, next options
		held        time.Duration
		extended    time.Duration
		ttl         time.Duration // the next one's
	}{
		"an extension":            {next: options{core.WithTTL(2 * time.Second)}, first: options{core.WithTTL(2 * time.Second)}, extended: time.Hour, ttl: 2 * time.Second},
		"a longer TTL":            {next: options{core.WithTTL(2 * time.Second)}, ttl: 2 * time.Second},
		"a shorter TTL":           {first: options{core.WithTTL(2 * time.Second)}, ttl: core.DefaultTTL},
		"a TTL that is half over": {first: options{core.WithoutRenewal()}, next: options{core.WithoutRenewal()}, held: 14 * time.Second, ttl: core.DefaultTTL},
		"a label":                 {first: options{core.WithLabel("another")}, ttl: core.DefaultTTL},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				backend := newFaulty()
				backend.latency = 100 * time.Microsecond // near enough for a hand-off
				locks := backend.process(t, core.WithLabel("own"))
				first := acquire(t, locks, "k", c.first...)
				got := make(chan *core.Lease)
				go func() { got <- acquire(t, locks, "k", append(c.next, core.WithWait(time.Hour))...) }()
				synctest.Wait()
				time.Sleep(max(c.held, backend.latency))
				if c.extended > 0 {
					wantError(t, first.Extend(t.Context(), c.extended), nil)
				}
				release(t, first)
				next := <-got
				if left := next.Remaining(); left > c.ttl || left < c.ttl*98/100-5*time.Millisecond {
					t.Errorf("%v left of %v", left, c.ttl)
				}
				if label := locks.Leases()[0].Label; label != "own" {
					t.Errorf("it is labelled %q", label)
				}
				release(t, next)
			})
		})
	}
}

func TestExtend_ShortDoesNotPostponeRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lease := acquire(t, newFaulty().process(t), "k", core.WithTTL(30*time.Second))
		for range 10 {
			time.Sleep(9 * time.Second)
			wantError(t, lease.Extend(t.Context(), 10*time.Second), nil)
		}
		time.Sleep(5 * time.Minute)
		release(t, lease)
	})
}

func TestOptions_Reusable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := newFaulty()
		one, two := backend.process(t), backend.process(t)
		lease := acquire(t, one, "k")
		opts := []core.Option{core.WithWait(3 * time.Second), core.WithTTL(time.Minute)}
		for range 3 {
			start := time.Now()
			_, err := two.Acquire(t.Context(), "k", opts...)
			wantError(t, err, core.ErrNotAcquired)
			if took := time.Since(start); took < 3*time.Second || took > 3*time.Second+10*time.Millisecond {
				t.Errorf("a wait of 3s took %v", took)
			}
		}
		release(t, lease)
	})
}

func TestWait_WaitersAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newFaulty().process(t)
		lease := acquire(t, locks, "k")
		const limit = 16_384
		var wg sync.WaitGroup
		ctx, cancel := context.WithCancel(t.Context())
		for range limit {
			wg.Go(func() {
				_, err := locks.Acquire(ctx, "k", core.WithWait(core.Forever))
				if !errors.Is(err, context.Canceled) {
					t.Errorf("waiter: %v", err)
				}
			})
		}
		synctest.Wait()
		full := heap()
		for range 20_000 {
			_, err := locks.Acquire(ctx, "k", core.WithWait(core.Forever))
			wantError(t, err, core.ErrTooManyWaiters)
		}
		if more := heap() - full; more > 1<<20 {
			t.Errorf("refusing costs %d KB", more>>10)
		}
		cancel()
		wg.Wait()
		release(t, lease)
		release(t, acquire(t, locks, "k"))
	})
}

func TestComplete_ExpiredCooldownsFreeMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newFaulty().process(t)
		empty := heap()
		var wg sync.WaitGroup
		for i := range 20 {
			wg.Go(func() {
				for j := range 1000 {
					lease := acquire(t, locks, fmt.Sprint("order:", i, ":", j))
					wantError(t, lease.Complete(t.Context(), []byte(strings.Repeat("x", 100)), time.Hour), nil)
				}
			})
		}
		wg.Wait()
		full := heap()
		time.Sleep(2 * time.Hour)
		synctest.Wait()
		if left := heap(); left-empty > (full-empty)/20 {
			t.Errorf("%d KB for all of them, %d KB when they are over", (full-empty)>>10, (left-empty)>>10)
		}
	})
}

func heap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
