package fallback_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/sony/gobreaker/v2"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/driver/drivertest"
	"github.com/latchkit/latchkit/fallback"
)

func TestDriver(t *testing.T) {
	t.Parallel()
	t.Run("breaker closed", func(t *testing.T) {
		t.Parallel()
		drivertest.Run(t, func(*testing.T) driver.Backend { return fallback.Wrap(core.Local()) })
	})
	t.Run("breaker open", func(t *testing.T) {
		t.Parallel()
		drivertest.Run(t, func(*testing.T) driver.Backend {
			s := newStore()
			s.set("", down)
			b := fallback.Wrap(s, openAtOnce)
			h := driver.Hold{Key: driver.Key{Name: "opens the breaker"}, Owner: "me", TTL: time.Second}
			if _, err := b.Acquire(t.Context(), h); err != nil {
				t.Fatal(err)
			}
			return noJoinBackend{b}
		})
	})
}

// noJoinBackend hides what differs during an outage: Inspect fails, and a join is not verified.
type noJoinBackend struct{ driver.Backend }

func (b noJoinBackend) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if h.Join != "" {
		return driver.Grant{}, fmt.Errorf("%w: joins are not verified", driver.ErrInvalidOption)
	}
	return b.Backend.Acquire(ctx, h)
}

func TestAcquire_LocalCopyExpiresNoLaterThanRemote(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s)
		first := driver.Hold{Key: driver.Key{Name: "k"}, Owner: "first", TTL: time.Second}
		s.set("", slow)
		if _, err := b.Acquire(t.Context(), first); err != nil {
			t.Fatal(err)
		}
		s.set("", none)
		time.Sleep(time.Second - slowReply)
		second := first
		second.Owner = "second"
		if _, err := b.Acquire(t.Context(), second); err != nil {
			t.Error(err)
		}
	})
}

func TestAcquire_NoSecondHolderAfterDataLoss(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s)
		one, two := newEngine(t, b), newEngine(t, b)
		first := acquire(t, one, "k")
		s.restart() // too fast for any breaker
		start, calls := time.Now(), s.count()
		second := acquire(t, two, "k", core.WithWait(time.Minute))
		if took := time.Since(start); first.Context().Err() == nil || took > 15*time.Second {
			t.Errorf("the second has it after %v, the first has ended with %v", took, context.Cause(first.Context()))
		}
		if n := s.count() - calls; n > 50*int(time.Since(start).Seconds()) {
			t.Errorf("%d calls in %v of waiting", n, time.Since(start))
		}
		release(t, second)
	})
}

// Two engines spell one key differently. One engine's rollback must not affect the other's hold.
func TestAcquire_OverlappingPrefixes(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := fallback.Wrap(&failedReleaseStore{store: newStore()})
		one, two := newEngine(t, b, core.WithPrefix("shop:")), newEngine(t, b)
		lease := acquire(t, one, "order:42", core.WithTTL(3*time.Second))
		if _, err := two.Acquire(t.Context(), "shop:order:42", core.WithWait(50*time.Millisecond)); !errors.Is(err, core.ErrNotAcquired) {
			t.Error(err)
		}
		time.Sleep(10 * time.Second)
		release(t, lease)
	})
}

func TestWrap_WithoutOptionalInterfaces(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, struct{ core.Backend }{fallback.Wrap(struct{ core.Backend }{s})})
		lease := acquire(t, locks, "k")
		s.set("", down)
		release(t, acquire(t, locks, "other"))
		s.set("", none)
		time.Sleep(time.Minute)
		release(t, lease)
	})
	noInspector := newEngine(t, fallback.Wrap(struct{ core.Backend }{core.Local()}))
	if _, err := noInspector.Inspect(t.Context(), "k"); !errors.Is(err, core.ErrInvalidOption) {
		t.Errorf("Inspect where the store cannot: %v", err)
	}
	if _, err := core.New(fallback.Wrap(nil)); !errors.Is(err, core.ErrInvalidOption) {
		t.Errorf("Wrap(nil): %v", err)
	}
	if _, err := core.New(fallback.Wrap(core.Local(), fallback.WithMaxLocalHold(-1))); !errors.Is(err, core.ErrInvalidOption) {
		t.Errorf("WithMaxLocalHold(-1): %v", err)
	}
}

// Two engines of one process take the same keys while their server fails and recovers in every way.
func TestAcquire_OneHolderWhileServerFlaps(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s, fallback.WithBreaker(gobreaker.Settings{Timeout: 500 * time.Millisecond,
			ReadyToTrip: func(c gobreaker.Counts) bool { return c.ConsecutiveFailures >= 2 }}))
		engines := []*core.Locks{newEngine(t, b), newEngine(t, b)}
		var mu sync.Mutex
		holders, grants, degraded := map[string]int{}, 0, 0
		ctx, stop := context.WithCancel(context.Background())
		var wg sync.WaitGroup
		for i := range 32 {
			wg.Go(func() {
				for n := i; ctx.Err() == nil; n++ {
					key := fmt.Sprint("k", n%8)
					lease, err := engines[i%2].Acquire(ctx, key, core.WithTTL(4*time.Second),
						core.WithWait(time.Duration(n%3)*100*time.Millisecond))
					if err != nil {
						time.Sleep(5 * time.Millisecond)
						continue
					}
					mu.Lock()
					holders[key]++
					grants++
					if lease.Degraded() {
						degraded++
					}
					if holders[key] > 1 {
						t.Errorf("%s has %d holders", key, holders[key])
					}
					mu.Unlock()
					time.Sleep(time.Duration(1+n%5) * 20 * time.Millisecond)
					mu.Lock()
					holders[key]--
					mu.Unlock()
					_ = lease.Release(context.Background())
				}
			})
		}
		for range 3 {
			for _, f := range []fault{down, hung, losesReplies, full} {
				s.set("", f)
				time.Sleep(1300 * time.Millisecond)
				if f == full {
					s.restart()
				}
				s.set("", none)
				time.Sleep(1300 * time.Millisecond)
			}
		}
		stop()
		wg.Wait()
		wantState(t, engines[0], "", "closed")
		time.Sleep(5 * time.Second) // every TTL
		t.Logf("%d grants, %d degraded", grants, degraded)
		if degraded == 0 || degraded == grants {
			t.Errorf("%d of %d grants were degraded", degraded, grants)
		}
		for i := range 8 {
			release(t, acquire(t, engines[0], fmt.Sprint("k", i)))
		}
	})
}

// The first reply is lost, the retries are not sent, and the breaker stays closed.
func TestAcquire_LostReplyIsRolledBack(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s, fallback.WithBreaker(gobreaker.Settings{ReadyToTrip: func(gobreaker.Counts) bool { return false }})))
		s.set("", losesReplies)
		time.AfterFunc(20*time.Millisecond, func() { s.set("", down) })
		if _, err := locks.Acquire(t.Context(), "k"); !errors.Is(err, core.ErrUnavailable) {
			t.Fatal(err)
		}
		s.set("", none)
		time.Sleep(5 * time.Second)
		release(t, acquire(t, newEngine(t, s), "k"))
	})
}

// A lock is requested remotely, granted locally and released. The request reaches the server after
// the release.
func TestAcquire_LateRequestIsRolledBack(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := &lateAcquireStore{store: newStore()}
		locks := newEngine(t, fallback.Wrap(s))
		s.set("", down)
		release(t, acquire(t, locks, "k"))
		s.set("", none)
		time.Sleep(15 * time.Second)
		release(t, acquire(t, newEngine(t, s), "k"))
	})
}

// While the server hangs, each caller returns within the 2 s of one backend call.
func TestAcquire_DoesNotWaitForOthersRollbacks(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s))
		s.set("", hung)
		var callers sync.WaitGroup
		for range 20 {
			callers.Go(func() {
				start := time.Now()
				lease, err := locks.Acquire(t.Context(), "k")
				if took := time.Since(start); took > driver.TripLimit+100*time.Millisecond {
					t.Errorf("the call returned after %v: %v", took, err)
				}
				if err == nil {
					time.Sleep(3 * time.Second)
					release(t, lease)
				}
			})
			time.Sleep(110 * time.Millisecond)
		}
		callers.Wait()
		s.set("", none)
	})
}
