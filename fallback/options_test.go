package fallback_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/sony/gobreaker/v2"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/fallback"
)

func TestWithPolicy_Allow(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s, fallback.WithPolicy(fallback.Allow)), core.WithTTL(3*time.Second))
		before := acquire(t, locks, "held before")
		defer release(t, before)
		openBreaker(t, s, locks, down)
		time.Sleep(2 * time.Second) // a renewal
		release(t, acquire(t, locks, "held before"))
		a, b := acquire(t, locks, "k"), acquire(t, locks, "k")
		if !a.Degraded() || !b.Degraded() {
			t.Error("not degraded")
		}
		s.set("", none)
		wantState(t, locks, "", "closed")
		time.Sleep(time.Minute)
		c := acquire(t, locks, "k") // they exclude nobody
		for _, lease := range []*core.Lease{a, b, c} {
			if err := lease.Context().Err(); err != nil {
				t.Errorf("a lease ended with %v, want all three to be held", context.Cause(lease.Context()))
			}
			release(t, lease)
		}
	})
}

func TestWithMaxLocalHold_EndsLease(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s, fallback.WithMaxLocalHold(time.Minute)), core.WithTTL(10*time.Second))
		carried := acquire(t, locks, "carried")
		openBreaker(t, s, locks, down)
		start := time.Now()
		local := acquire(t, locks, "local")
		for _, lease := range []*core.Lease{local, carried} {
			<-lease.Context().Done()
			if took := time.Since(start); took < 45*time.Second || took > time.Minute+5*time.Second {
				t.Errorf("%s ended after %v: %v", lease.Key(), took, context.Cause(lease.Context()))
			}
		}
	})
}

func TestWithMaxLocalHold_CountsPerOutage(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s, fallback.WithMaxLocalHold(time.Minute)), core.WithTTL(10*time.Second))
		lease := acquire(t, locks, "k")
		for range 3 {
			openBreaker(t, s, locks, down)
			time.Sleep(40 * time.Second)
			s.set("", none)
			wantState(t, locks, "", "closed")
			time.Sleep(10 * time.Second)
		}
		release(t, lease)
	})
}

func TestWithDrain_DelaysFirstLocalGrants(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		const drain = 20 * time.Second
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s, fallback.WithDrain(drain)))

		for range 2 { // each outage has its own drain
			s.set("", down)
			_, err := locks.Acquire(t.Context(), "k")
			if !errors.Is(err, core.ErrUnavailable) || errors.Is(err, core.ErrNotAcquired) || !strings.Contains(err.Error(), "WithDrain") {
				t.Fatalf("without waiting: %v", err)
			}

			start := time.Now()
			lease := acquire(t, locks, "k", core.WithWait(time.Minute))
			if waited := time.Since(start); (waited-drain).Abs() > 10*time.Millisecond || !lease.Degraded() {
				t.Errorf("waited %v, want %v; degraded %v", waited, drain, lease.Degraded())
			}
			release(t, lease)

			s.set("", none)
			wantState(t, locks, "", "closed")
		}
	})
}

func TestWithDrain_NoEffectWithAllow(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		s.set("", down)
		release(t, acquire(t, newEngine(t, fallback.Wrap(s, fallback.WithDrain(time.Second), fallback.WithPolicy(fallback.Allow))), "k"))
	})
}

func TestWithDrain_Negative(t *testing.T) {
	if _, err := core.New(fallback.Wrap(core.Local(), fallback.WithDrain(-1))); !errors.Is(err, core.ErrInvalidOption) {
		t.Errorf("got %v", err)
	}
}

func TestWithoutCarryOver_LeaseEndsAtItsDeadline(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s, fallback.WithoutCarryOver()), core.WithTTL(6*time.Second))
		remote := acquire(t, locks, "remote")
		openBreaker(t, s, locks, down)
		local := acquire(t, locks, "local")

		time.Sleep(5 * time.Second)
		if cause := context.Cause(remote.Context()); cause != nil {
			t.Errorf("before its deadline: %v", cause)
		}
		time.Sleep(time.Second)
		if cause := context.Cause(remote.Context()); !errors.Is(cause, core.ErrLost) || remote.Degraded() {
			t.Errorf("after its deadline: %v, degraded %v", cause, remote.Degraded())
		}

		time.Sleep(time.Minute)
		release(t, local) // a local lease is still renewed
	})
}

func TestWithoutCarryOver_ShortOutage(t *testing.T) {
	for name, losesData := range map[string]bool{"the server keeps its data": false, "the server loses its data": true} {
		t.Run(name, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				s := newStore()
				var reported degradations
				locks := newEngine(t, fallback.Wrap(s, fallback.WithoutCarryOver(), reported.option()))
				lease := acquire(t, locks, "k")
				openBreaker(t, s, locks, down)
				time.Sleep(15 * time.Second) // past one renewal
				if losesData {
					s.restart()
				}
				s.set("", none)
				time.Sleep(time.Minute)

				if lost := errors.Is(context.Cause(lease.Context()), core.ErrLost); lost != losesData || lease.Degraded() {
					t.Errorf("lost %v, degraded %v", lost, lease.Degraded())
				}
				if n := reported.count(fallback.TakenElsewhere) + reported.count(fallback.CarriedOver); n > 0 {
					t.Errorf("%d degradations were reported", n)
				}
			})
		})
	}
}

// withPredicates returns breaker settings like the default ones, with the given predicates.
func withPredicates(isSuccessful, isExcluded func(error) bool) fallback.Option {
	return fallback.WithBreaker(gobreaker.Settings{
		Timeout:      time.Second,
		ReadyToTrip:  func(c gobreaker.Counts) bool { return c.ConsecutiveFailures >= 3 },
		IsSuccessful: isSuccessful,
		IsExcluded:   isExcluded,
	})
}

func TestWithBreaker_PredicatesSeeOnlyOutages(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		var calls atomic.Int64
		never := func(err error) bool {
			if calls.Add(1); !errors.Is(err, core.ErrUnavailable) {
				t.Errorf("called with %v", err)
			}
			return false
		}
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s, withPredicates(never, never)))

		for range 20 {
			lease := acquire(t, locks, "k")
			if lease.Degraded() {
				t.Fatal("the breaker opened on a healthy server")
			}
			release(t, lease)
			time.Sleep(200 * time.Millisecond)
		}

		openBreaker(t, s, locks, none)
		wantState(t, locks, "", "closed")
		if calls.Load() == 0 {
			t.Error("the predicates did not see the outage")
		}
	})
}

func TestWithBreaker_AcceptedErrorsGoToTheCaller(t *testing.T) {
	always := func(error) bool { return true }
	for _, option := range []fallback.Option{withPredicates(always, nil), withPredicates(nil, always)} {
		onFakeClock(t, func(t *testing.T) {
			s := newStore()
			s.set("", down)
			locks := newEngine(t, fallback.Wrap(s, option))
			for range 10 {
				if _, err := locks.Acquire(t.Context(), "k"); !errors.Is(err, core.ErrUnavailable) {
					t.Fatalf("got %v", err)
				}
				time.Sleep(200 * time.Millisecond)
			}
		})
	}
}

func TestWithBreaker_ExcludedProbeWaitsForTimeout(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		var exclude atomic.Bool
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s, withPredicates(nil, func(error) bool {
			time.Sleep(time.Millisecond) // so that a tight loop fails the test instead of hanging it
			return exclude.Load()
		})))
		openBreaker(t, s, locks, down)
		exclude.Store(true)

		before := s.count()
		time.Sleep(10 * time.Second)
		if probes := s.count() - before; probes < 9 || probes > 10 {
			t.Errorf("%d probes in 10 timeouts", probes)
		}

		s.set("", none)
		wantState(t, locks, "", "closed")
	})
}
