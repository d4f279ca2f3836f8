package fallback_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/fallback"
)

// wantDegraded fails unless the lease is held, and reports want, now and after each of its next renewals.
func wantDegraded(t *testing.T, when string, lease *core.Lease, want bool) {
	t.Helper()
	for renewals := range 3 {
		if cause := context.Cause(lease.Context()); cause != nil || lease.Degraded() != want {
			t.Fatalf("%s, %d renewals later: Degraded is %v and the lease's error %v, want %v and nil",
				when, renewals, lease.Degraded(), cause, want)
		}
		time.Sleep(renewalInterval)
	}
}

const renewalInterval = core.DefaultTTL / 3

func TestDegraded_LocalGrant(t *testing.T) {
	for name, c := range map[string]struct {
		fault  fault
		policy fallback.Policy
	}{
		"the server is down":            {fault: down},
		"the server has granted it too": {fault: losesReplies},
		"failing open":                  {fault: down, policy: fallback.Allow},
	} {
		inEachMode(t, name, func(t *testing.T, mode core.Option) {
			s := newStore()
			locks := newEngine(t, fallback.Wrap(s, fallback.WithPolicy(c.policy)))
			s.set("", c.fault)
			lease := acquire(t, locks, "k", mode)
			if !lease.Degraded() {
				t.Fatal("in the outage Degraded is false, want true")
			}

			closeBreaker(t, s, locks)
			wantDegraded(t, "after the recovery", lease, true)
			if lease.Fence() != 0 {
				t.Errorf("the fencing token is %d, want 0", lease.Fence())
			}
			release(t, lease)
		})
	}
}

func TestDegraded_RemoteGrant(t *testing.T) {
	inEachMode(t, "the outage outlasts the TTL", func(t *testing.T, mode core.Option) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s))
		lease := acquire(t, locks, "k", mode)
		openBreaker(t, s, locks, down)
		time.Sleep(renewalInterval)
		wantDegraded(t, "after a local renewal", lease, true)

		closeBreaker(t, s, locks)
		wantDegraded(t, "after the recovery", lease, true)
		release(t, lease)
	})

	inEachMode(t, "data is lost", func(t *testing.T, mode core.Option) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s))
		lease := acquire(t, locks, "k", mode)
		openBreaker(t, s, locks, down)

		s.restart()
		closeBreaker(t, s, locks)
		wantDegraded(t, "after the recovery", lease, true)
		release(t, lease)
	})

	inEachMode(t, "data is kept", func(t *testing.T, mode core.Option) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s))
		lease := acquire(t, locks, "k", mode)
		openBreaker(t, s, locks, down)
		time.Sleep(renewalInterval)

		closeBreaker(t, s, locks)
		time.Sleep(renewalInterval)
		wantDegraded(t, "after a renewal by the backend", lease, false)
		release(t, lease)
	})
}

// A lease is not degraded without an outage, so only an error can report that it was not alone.
func TestLease_ReportsLossWithoutOutage(t *testing.T) {
	for name, call := range map[string]func(*core.Lease, context.Context) error{
		"Release":      (*core.Lease).Release,
		"Extend":       func(l *core.Lease, ctx context.Context) error { return l.Extend(ctx, time.Minute) },
		"ReleaseAfter": func(l *core.Lease, ctx context.Context) error { return l.ReleaseAfter(ctx, time.Minute) },
		"Complete":     func(l *core.Lease, ctx context.Context) error { return l.Complete(ctx, []byte("paid"), time.Minute) },
	} {
		for state, isFree := range map[string]bool{"the key is taken": false, "the key is free again": true} {
			inEachMode(t, name+"/"+state, func(t *testing.T, mode core.Option) {
				s := newStore()
				lease := acquire(t, newEngine(t, fallback.Wrap(s)), "k", mode)
				s.restart()
				theirs := acquire(t, newEngine(t, s), "k")
				if isFree {
					release(t, theirs)
				}

				if err := call(lease, t.Context()); !errors.Is(err, core.ErrLost) {
					t.Errorf("%s returned %v, want ErrLost", name, err)
				}
			})
		}
	}
}
