package core_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// attemptLog records when a backend's Acquire is called.
type attemptLog struct {
	mu    sync.Mutex
	times []time.Time
}

func (l *attemptLog) record(call string, _ driver.Hold) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if call == "acquire" {
		l.times = append(l.times, time.Now())
	}
	return nil
}

// wantGrowingGaps checks the attempts since the last call: the nth is followed by a gap of n times 4 ms,
// up to 100 ms, give or take a half.
func (l *attemptLog) wantGrowingGaps(t *testing.T, minAttempts int) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()

	if len(l.times) < minAttempts {
		t.Fatalf("the waiter made %d attempts, want at least %d", len(l.times), minAttempts)
	}
	for n := 1; n < len(l.times); n++ {
		mean := min(time.Duration(n)*4*time.Millisecond, 100*time.Millisecond)
		if gap := l.times[n].Sub(l.times[n-1]); gap < mean/2 || gap > mean*3/2 {
			t.Errorf("refusal %d was followed by a gap of %v, want about %v", n, gap, mean)
		}
	}
	l.times = nil
}

func TestWait_PollsLessOftenWithEachRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := core.Local()
		var attempts attemptLog
		other := newLocks(t, backend)
		locks := newLocks(t, hookedBackend{noWakeBackend{backend}, attempts.record}, core.WithWait(time.Minute))

		first := acquire(t, other, "k")
		time.AfterFunc(5*time.Second, func() { release(t, first) })
		lease := acquire(t, locks, "k")
		attempts.wantGrowingGaps(t, 30)

		// A local waiter keeps the key's state alive. Its polls start anew, because the key was granted.
		waiter := make(chan *core.Lease)
		go func() { waiter <- acquire(t, locks, "k") }()
		time.Sleep(time.Second) // too late for a hand-off
		must(t, other.ForceRelease(t.Context(), "k"))
		second := acquire(t, other, "k")
		time.AfterFunc(time.Second, func() { release(t, second) })
		wantErr(t, lease.Release(t.Context()), core.ErrLost)

		release(t, <-waiter)
		attempts.wantGrowingGaps(t, 10)
	})
}

func TestWait_BacksOffInAnOutage(t *testing.T) {
	for name, c := range map[string]struct {
		keys, waiters, maxPerSecond int
		opt                         core.Option
	}{
		"one key":   {1, 1, 2, nil},
		"many keys": {3000, 3000, 3000, nil},
		"fair":      {1, 1000, 1500, core.WithFair()},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var attempts atomic.Int32
				var recovered atomic.Bool
				locks := newLocks(t, hookedBackend{core.Local(), func(string, driver.Hold) error {
					if recovered.Load() {
						return nil
					}
					attempts.Add(1)
					return driver.ErrUnsent
				}}, core.WithWait(time.Minute), core.WithShared(), c.opt)

				var wg sync.WaitGroup
				for i := range c.waiters {
					wg.Go(func() { release(t, acquire(t, locks, fmt.Sprint("order:", i%c.keys))) })
				}
				time.Sleep(5 * time.Second)
				attempts.Store(0)
				time.Sleep(3 * time.Second)
				if n := int(attempts.Load()) / 3; n > c.maxPerSecond {
					t.Errorf("%d attempts a second, want at most %d", n, c.maxPerSecond)
				}

				recovered.Store(true)
				began := time.Now()
				wg.Wait()
				if took := time.Since(began); took > 5*time.Second {
					t.Errorf("the waiters finished %v after the recovery, want at most 5 s", took)
				}
			})
		})
	}
}

// noWakeBackend is a Backend that sends no wake-ups, and says so.
type noWakeBackend struct{ core.Backend }

func (b noWakeBackend) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	grant, err := b.Backend.Acquire(ctx, h)
	if busy := (*core.NotAcquiredError)(nil); errors.As(err, &busy) {
		busy.Silent = true
	}
	return grant, err
}

func TestWait_PollsQuicklyWithoutWakeups(t *testing.T) {
	for name, opt := range map[string]core.Option{"ordinary": nil, "fair": core.WithFair()} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				backend := core.Local()
				held := acquire(t, newLocks(t, backend), "k")
				time.AfterFunc(time.Millisecond, func() { release(t, held) })

				began := time.Now()
				release(t, acquire(t, newLocks(t, noWakeBackend{backend}), "k", core.WithWait(time.Minute), opt))
				if took := time.Since(began); took > 150*time.Millisecond {
					t.Errorf("the waiter slept for %v beside a free key", took)
				}
			})
		})
	}
}

// A thousand readers wait for a writer. Afterwards they do not take one round trip each.
func TestShared_WaitersEnterInFewRoundTrips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, localWithLatency(time.Millisecond))
		writer := acquire(t, locks, "order:42")
		var readers sync.WaitGroup
		for range 1000 {
			readers.Go(func() { release(t, acquire(t, locks, "order:42", core.WithShared(), core.WithWait(time.Minute))) })
		}
		time.Sleep(100 * time.Millisecond)
		release(t, writer)
		began := time.Now()
		readers.Wait()
		if took := time.Since(began); took > 50*time.Millisecond {
			t.Errorf("1,000 readers, with 1 ms of latency, took %v", took)
		}
	})
}

// Permits are returned faster than the backend replies. That must not cause constant retries.
func TestLimit_MakesFewAttemptsPerPermit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var attempts atomic.Int32
		locks := newLocks(t, hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
			time.Sleep(2 * time.Millisecond)
			if call == "acquire" {
				attempts.Add(1)
			}
			return nil
		}})
		const callers = 400
		var wg sync.WaitGroup
		for i := range callers {
			wg.Go(func() {
				lease := acquire(t, locks, "k", core.WithLimit(50), core.WithWait(core.Forever))
				time.Sleep(time.Duration(50+37*i%100) * time.Millisecond)
				release(t, lease)
			})
		}
		wg.Wait()
		if n := attempts.Load(); n > 5*callers {
			t.Errorf("%d attempts were made for %d permits", n, callers)
		}
	})
}
