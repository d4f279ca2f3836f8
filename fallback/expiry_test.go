package fallback_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/fallback"
)

// wantKeptUntilDeadline fails unless rivals are refused the key just before the end of a lease that
// is not renewed.
func wantKeptUntilDeadline(t *testing.T, lease *core.Lease, rivals ...*core.Locks) {
	t.Helper()
	time.Sleep(lease.Remaining() - time.Millisecond)
	if cause := context.Cause(lease.Context()); cause != nil {
		t.Fatalf("before its deadline the lease ended with %v, want it to be held", cause)
	}
	for _, rival := range rivals {
		wantBusy(t, rival, lease.Key())
	}
}

// The leases are not renewed, because a renewal would repair an expiry that is too early.
func TestLease_IsKeptUntilItsDeadline(t *testing.T) {
	const ttl, long = 20 * time.Second, time.Minute
	for name, c := range map[string]struct {
		grantedLocally bool
		before, during []time.Duration // the extensions before and during the outage
	}{
		"granted by the backend":       {},
		"granted locally":              {grantedLocally: true},
		"granted and extended locally": {grantedLocally: true, during: []time.Duration{long}},
		"extended by the backend":      {before: []time.Duration{long}},
		"extended locally":             {during: []time.Duration{long}},
		"extended by less afterwards":  {before: []time.Duration{long, time.Second}, during: []time.Duration{time.Second}},
	} {
		holdInOutage := func(t *testing.T, s *store, locks *core.Locks, mode core.Option) *core.Lease {
			if c.grantedLocally {
				openBreaker(t, s, locks, down)
			}
			lease := acquire(t, locks, "k", mode, core.WithTTL(ttl), core.WithoutRenewal())
			extend(t, lease, c.before...)
			openBreaker(t, s, locks, down)
			extend(t, lease, c.during...)
			return lease
		}

		inEachMode(t, name+"/in the outage", func(t *testing.T, mode core.Option) {
			s := newStore()
			b := fallback.Wrap(s)
			wantKeptUntilDeadline(t, holdInOutage(t, s, newEngine(t, b), mode), newEngine(t, b))
		})

		for recovery, losesData := range map[string]bool{"data is kept": false, "data is lost": true} {
			inEachMode(t, name+"/"+recovery, func(t *testing.T, mode core.Option) {
				s := newStore()
				b := fallback.Wrap(s)
				locks := newEngine(t, b)
				lease := holdInOutage(t, s, locks, mode)

				if losesData {
					s.restart()
				}
				closeBreaker(t, s, locks)
				wantKeptUntilDeadline(t, lease, newEngine(t, s), newEngine(t, b))
			})
		}
	}
}

// The test calls the backend itself, because each repeat by an engine would bring the period up to date.
func TestWriteBack_KeepsTheEndOfACooldown(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s)
		locks, elsewhere := newEngine(t, b), newEngine(t, s)
		openBreaker(t, s, locks, down)
		h := driver.Hold{Key: driver.Key{Name: "k"}, Owner: driver.NewOwner(), TTL: time.Minute}
		if _, err := b.Acquire(t.Context(), h); err != nil {
			t.Fatal(err)
		}

		end := time.Now().Add(time.Hour)
		if _, err := b.Release(t.Context(), h, driver.After{Keep: time.Hour}); !errors.Is(err, driver.ErrLater) {
			t.Fatalf("Release in the outage returned %v, want ErrLater", err)
		}
		time.Sleep(time.Minute)
		closeBreaker(t, s, locks)

		time.Sleep(time.Until(end) - time.Millisecond)
		var busy *core.NotAcquiredError
		if _, err := elsewhere.Acquire(t.Context(), "k"); !errors.As(err, &busy) || !busy.Completed {
			t.Fatalf("just before the end of the cooldown another process got %v, want completed", err)
		}

		time.Sleep(2 * time.Millisecond)
		release(t, acquire(t, elsewhere, "k"))
	})
}
