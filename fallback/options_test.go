package fallback_test

import (
	"context"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/fallback"
)

func TestWithPolicy_Allow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks := engine(t, fallback.Wrap(s, fallback.WithPolicy(fallback.Allow)), core.WithTTL(3*time.Second))
		before := acquire(t, locks, "held before")
		defer release(t, before)
		open(t, s, locks, down)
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
				t.Error(context.Cause(lease.Context()))
			}
			release(t, lease)
		}
	})
}

func TestWithMaxLocalHold_EndsLease(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks := engine(t, fallback.Wrap(s, fallback.WithMaxLocalHold(time.Minute)), core.WithTTL(10*time.Second))
		carried := acquire(t, locks, "carried")
		open(t, s, locks, down)
		began := time.Now()
		here := acquire(t, locks, "here")
		for _, lease := range []*core.Lease{here, carried} {
			<-lease.Context().Done()
			if took := time.Since(began); took < 45*time.Second || took > time.Minute+5*time.Second {
				t.Errorf("%s ended after %v: %v", lease.Key(), took, context.Cause(lease.Context()))
			}
		}
	})
}

func TestWithMaxLocalHold_CountsPerOutage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStore()
		locks := engine(t, fallback.Wrap(s, fallback.WithMaxLocalHold(time.Minute)), core.WithTTL(10*time.Second))
		lease := acquire(t, locks, "k")
		for range 3 {
			open(t, s, locks, down)
			time.Sleep(40 * time.Second)
			s.set("", none)
			wantState(t, locks, "", "closed")
			time.Sleep(10 * time.Second)
		}
		release(t, lease)
	})
}
