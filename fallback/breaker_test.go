package fallback_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sony/gobreaker/v2"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/fallback"
)

func TestBreaker_IgnoresContentionCancellationAndDenial(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s))
		held := acquire(t, newEngine(t, s), "k")
		for range 100 {
			if _, err := locks.Acquire(t.Context(), "k"); !errors.Is(err, core.ErrNotAcquired) {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(time.Millisecond, cancel)
			if _, err := locks.Acquire(ctx, "k", core.WithWait(time.Minute)); !errors.Is(err, context.Canceled) {
				t.Fatal(err)
			}
		}
		s.set("", denied)
		for range 100 {
			if _, err := locks.Acquire(t.Context(), "other"); !errors.Is(err, core.ErrDenied) {
				t.Fatal(err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		s.set("", none)
		if got := breakerStates(locks)[""]; got != "closed" {
			t.Errorf("the breaker is %s", got)
		}
		release(t, held)
	})
}

func TestBreaker_OpensDespiteShortDeadlines(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		s.set("", hung)
		locks := newEngine(t, fallback.Wrap(s))
		for start := time.Now(); ; {
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			lease, err := locks.Acquire(ctx, fmt.Sprint(time.Since(start)))
			cancel()
			if err == nil {
				if !lease.Degraded() || lease.Fence() != 0 {
					t.Errorf("degraded %v, fence %d", lease.Degraded(), lease.Fence())
				}
				release(t, lease)
				t.Logf("served after %v", time.Since(start))
				return
			}
			if time.Since(start) > 10*time.Second {
				t.Fatalf("after %v: %v", time.Since(start), err)
			}
		}
	})
}

// The waiter's rollback and its second attempt are the second and third failure. They must not be
// so close together that they count as one.
func TestBreaker_OpensForLoneWaiter(t *testing.T) {
	for range 20 { // the backoff is random
		onFakeClock(t, func(t *testing.T) {
			s := newStore()
			s.set("", hung)
			start := time.Now()
			release(t, acquire(t, newEngine(t, fallback.Wrap(noWakeUpStore{s})), "k", waitLong))
			if took := time.Since(start); took > 4500*time.Millisecond {
				t.Errorf("the waiter was served after %v", took)
			}
		})
	}
}

// The dial times are those of go-redis' defaults, in several versions and kinds of client.
func TestBreaker_OpensInTimeDespiteSlowDials(t *testing.T) {
	for _, millis := range []time.Duration{400, 500, 800, 1250, 1700} {
		onFakeClock(t, func(t *testing.T) {
			s := redialingStore{newStore(), millis * time.Millisecond}
			s.set("", down)
			start := time.Now()
			lease := acquire(t, newEngine(t, fallback.Wrap(s)), "k")
			if took := time.Since(start); took > driver.TripLimit || !lease.Degraded() {
				t.Errorf("dials of %v: degraded is %v after %v", s.dialTime, lease.Degraded(), took)
			}
			release(t, lease)
		})
	}
}

func TestBreaker_SlowDialsDoNotOpenItEarly(t *testing.T) {
	t.Run("a short restart", func(t *testing.T) {
		onFakeClock(t, func(t *testing.T) {
			s := redialingStore{newStore(), 800 * time.Millisecond}
			s.set("", down)
			time.AfterFunc(s.dialTime, func() { s.set("", none) })
			lease := acquire(t, newEngine(t, fallback.Wrap(s)), "k")
			if lease.Degraded() {
				t.Error("degraded")
			}
			release(t, lease)
		})
	})

	t.Run("a higher threshold", func(t *testing.T) {
		onFakeClock(t, func(t *testing.T) {
			s := redialingStore{newStore(), 1250 * time.Millisecond}
			s.set("", down)
			locks := newEngine(t, fallback.Wrap(s, fallback.WithBreaker(gobreaker.Settings{})))
			var wg sync.WaitGroup
			for i := range 10 {
				wg.Go(func() {
					if _, err := locks.Acquire(t.Context(), fmt.Sprint(i)); !errors.Is(err, core.ErrUnavailable) {
						t.Errorf("got %v, want ErrUnavailable", err)
					}
				})
			}
			wg.Wait()
		})
	})
}

// The process does nothing but renew. docs/fallback.md names the TTL that this needs.
func TestBreaker_OpensBeforeDocumentedTTLEnds(t *testing.T) {
	for range 20 { // renewals have jitter
		onFakeClock(t, func(t *testing.T) {
			s := newStore()
			lease := acquire(t, newEngine(t, fallback.Wrap(s)), "k", core.WithTTL(13*time.Second))
			s.set("", hung)
			time.Sleep(20 * time.Second)
			release(t, lease)
		})
	}
}

func TestBreaker_OpensAndClosesRepeatedly(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		s.set("", down)
		locks := newEngine(t, fallback.Wrap(s)) // New works
		for range 3 {                           // and the breaker opens in the same way each time
			start := time.Now()
			lease := acquire(t, locks, "k")
			if took := time.Since(start); took > 500*time.Millisecond || !lease.Degraded() || lease.Fence() != 0 {
				t.Errorf("after %v: degraded %v, fence %d", took, lease.Degraded(), lease.Fence())
			}
			if _, err := locks.Acquire(t.Context(), "k"); !errors.Is(err, core.ErrNotAcquired) {
				t.Errorf("a second caller gets %v", err)
			}
			release(t, lease)
			wantState(t, locks, "", "open")
			s.set("", none)
			wantState(t, locks, "", "closed")
			if lease = acquire(t, locks, "k"); lease.Degraded() || lease.Fence() == 0 {
				t.Errorf("after recovery: degraded %v, fence %d", lease.Degraded(), lease.Fence())
			}
			release(t, lease)
			s.set("", down)
		}
	})
}

func TestBreaker_IgnoresShortGlitch(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s))
		s.set("", full)
		time.AfterFunc(60*time.Millisecond, func() { s.set("", none) })
		var wg sync.WaitGroup
		for i := range 100 {
			wg.Go(func() {
				lease := acquire(t, locks, fmt.Sprint(i))
				if lease.Degraded() {
					t.Error("degraded")
				}
				release(t, lease)
			})
		}
		wg.Wait()
		if got := breakerStates(locks)[""]; got != "closed" {
			t.Errorf("the breaker is %s", got)
		}
	})
}

func TestBreaker_StateIsKnownBeforeFirstLock(t *testing.T) {
	rdb := downRedis()
	defer rdb.Close()
	for _, store := range []core.Backend{newStore(), core.Redis(rdb)} {
		awaitState(t, newEngine(t, fallback.Wrap(store)), "closed")
	}
}

func TestBreaker_IgnoresMissingReplicas(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s))
		for range 20 {
			if _, err := locks.Acquire(t.Context(), "a", core.WithReplicas(1, time.Second)); !errors.Is(err, core.ErrUnavailable) {
				t.Fatal(err)
			}
			lease := acquire(t, locks, "b")
			if lease.Degraded() {
				t.Fatal("the others are degraded")
			}
			release(t, lease)
			time.Sleep(100 * time.Millisecond)
		}
		s.set("", down)
		lease := acquire(t, locks, "a", core.WithReplicas(1, time.Second)) // now it is the server's fault
		if !lease.Degraded() {
			t.Error("not degraded")
		}
		release(t, lease)
	})
}

// Restarted RedLock nodes grant nothing for a while. Nor may this process, because earlier locks
// may still be held.
func TestBreaker_ClosesDuringQuarantine(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s))
		lease := acquire(t, locks, "k")
		openBreaker(t, s, locks, quarantined)
		wantState(t, locks, "", "closed")
		if _, err := locks.Acquire(t.Context(), "other"); !errors.Is(err, core.ErrUnavailable) {
			t.Errorf("got %v", err)
		}
		release(t, lease)
	})
}

func TestBreaker_IgnoresGlitchesBetweenRefusals(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s))
		defer release(t, acquire(t, newEngine(t, s), "k"))
		for range 3 {
			s.set("", down)
			time.AfterFunc(5*time.Millisecond, func() { s.set("", none) })
			for range 50 {
				if lease, err := locks.Acquire(t.Context(), "k"); !errors.Is(err, core.ErrNotAcquired) {
					release(t, lease)
					t.Fatalf("beside the holder: %v", err)
				}
				time.Sleep(10 * time.Millisecond)
			}
		}
	})
}

func TestBreaker_IgnoresInconclusiveErrors(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s), core.WithTTL(time.Second))
		renewed, released := acquire(t, locks, "renewed"), acquire(t, locks, "released")

		s.set("", migrating)
		if err := released.Release(t.Context()); !errors.Is(err, core.ErrUnavailable) {
			t.Errorf("Release: %v", err)
		}
		if _, err := locks.Acquire(t.Context(), "k", core.WithWait(time.Minute)); !errors.Is(err, core.ErrUnavailable) {
			t.Errorf("Acquire: %v", err)
		}
		if renewed.Degraded() || renewed.Context().Err() == nil {
			t.Error("a lease was renewed locally")
		}
	})
}

// The server is no longer down, but this process cannot use it. Local locks would now be second holders.
func TestBreaker_ClosesWithoutEvidenceOfOutage(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s))
		openBreaker(t, s, locks, migrating)

		time.Sleep(3 * time.Second)
		if state := breakerStates(locks)[""]; state != "open" {
			t.Errorf("after one inconclusive probe the breaker is %s", state)
		}
		time.Sleep(2 * time.Second)
		if _, err := locks.Acquire(t.Context(), "k"); !errors.Is(err, core.ErrUnavailable) {
			t.Errorf("after two: %v", err)
		}
	})
}

func TestBackend_States(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		c := newCluster()
		b := fallback.Wrap(c).(*fallback.Backend)
		locks := newEngine(t, b)
		release(t, acquire(t, locks, "b1"))
		if state := b.State(); state != gobreaker.StateClosed {
			t.Errorf("State() = %v before the outage", state)
		}

		c.set("b", down)
		release(t, acquire(t, locks, "b1"))
		want := map[string]gobreaker.State{"a": gobreaker.StateClosed, "b": gobreaker.StateOpen}
		if got := b.States(); !maps.Equal(got, want) || b.State() != gobreaker.StateOpen {
			t.Errorf("States() = %v, State() = %v", got, b.State())
		}

		synctest.Wait()
		if got, want := b.Breakers(), locks.Breakers(); !slices.Equal(got, want) || got[1].Err == nil || got[1].Since.IsZero() {
			t.Errorf("Breakers() = %v, want %v", got, want)
		}
	})
}

// Once the breaker is open, waiting callers are served locally or sleep. They do not poll the server.
func TestBreaker_OpenStopsCallsToServer(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s, fallback.WithDrain(10*time.Second)))
		s.set("", down)
		_, _ = locks.Acquire(t.Context(), "opens the breaker")

		before := s.count()
		var waiters sync.WaitGroup
		for i := range 100 {
			waiters.Go(func() { release(t, acquire(t, locks, fmt.Sprint(i), core.WithWait(time.Minute))) })
		}
		waiters.Wait()
		if calls := s.count() - before; calls > 210 {
			t.Errorf("%d calls to the server for 100 locks", calls)
		}
	})
}
