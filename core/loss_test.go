package core_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

func TestLoss_IsNoticedByEveryHolder(t *testing.T) {
	forEachWayToHold(t, func(t *testing.T, lease *core.Lease, _ *outage, store core.Backend) {
		defer time.Sleep(time.Second) // until a renewal in flight has returned
		takeKey(t, store)
		wantErr(t, lease.Extend(t.Context(), time.Minute), core.ErrLost)
		wantErr(t, context.Cause(lease.Context()), core.ErrLost)
		if left := lease.Remaining(); left != 0 {
			t.Errorf("the lost lease has %v left, want 0", left)
		}
		wantErr(t, lease.Release(t.Context()), core.ErrLost)
	})
}

// The key is taken during the work, which ends before a renewal could notice that.
func TestLoss_IsReportedWhenTheWorkEnds(t *testing.T) {
	for name, run := range map[string]func(t *testing.T, locks *core.Locks, work func()) error{
		"Release": func(t *testing.T, locks *core.Locks, work func()) error {
			lease := acquire(t, locks, "k")
			work()
			return lease.Release(t.Context())
		},
		"Complete": func(t *testing.T, locks *core.Locks, work func()) error {
			lease := acquire(t, locks, "k")
			work()
			return lease.Complete(t.Context(), []byte("paid"), time.Minute)
		},
		"AcquireAll": func(t *testing.T, locks *core.Locks, work func()) error {
			all := acquireAll(t, locks, []string{"a", "k", "z"})
			work()
			return all.Release(t.Context())
		},
		"Do": func(t *testing.T, locks *core.Locks, work func()) error {
			return core.Do(t.Context(), locks, "k", func(context.Context) error { work(); return nil })
		},
		"Once": func(t *testing.T, locks *core.Locks, work func()) error {
			_, err := core.Once(t.Context(), locks, "k", time.Minute, func(context.Context) (int, error) { work(); return 1, nil })
			return err
		},
	} {
		for modeName, mode := range lockModes {
			runInBubble(t, name+", "+modeName, func(t *testing.T) {
				store := core.Local()
				wantErr(t, run(t, newLocks(t, store, mode), func() { takeKey(t, store) }), core.ErrLost)
			})
		}
	}
}

// The backend loses the key, and grants it to this process again before the next renewal.
func TestLoss_IsProvedByTheNextGrant(t *testing.T) {
	for name, c := range map[string]struct {
		lost, next core.Option
		isResumed  bool
	}{
		"writer after a reader":         {lost: core.WithShared()},
		"resumed writer after a writer": {isResumed: true},
		"resumed reader after a writer": {next: core.WithShared(), isResumed: true},
	} {
		runInBubble(t, name, func(t *testing.T) {
			store := core.Local()
			locks, remote := newLocks(t, store), newLocks(t, store)
			lost := acquire(t, locks, "k", c.lost)
			must(t, remote.ForceRelease(t.Context(), "k"))

			var next *core.Lease
			if c.isResumed {
				next = resume(t, locks, transfer(t, acquire(t, remote, "k", c.next)))
			} else {
				next = acquire(t, locks, "k", c.next)
			}
			wantErr(t, context.Cause(lost.Context()), core.ErrLost)
			release(t, next)
		})
	}
}

// overtakenBackend is a Backend whose reply to an Acquire with the label "late" takes a second.
type overtakenBackend struct{ core.Backend }

func (b overtakenBackend) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if h.Label == "late" {
		defer time.Sleep(time.Second)
	}
	return b.Backend.Acquire(ctx, h)
}

// The reply that arrives last is for a grant that the backend has lost.
func TestLoss_RepliesOvertakeEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		locks := newLocks(t, overtakenBackend{store})
		result := startWaiter(t, locks, core.WithLabel("late"))
		release(t, takeKey(t, store))
		current := acquire(t, locks, "k")

		stale, err := result()
		must(t, err)
		wantErr(t, context.Cause(stale.Context()), core.ErrLost)
		release(t, current)
	})
}

func TestLoss_ForcedBeforeTheGrantArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		locks := newLocks(t, struct {
			core.Backend
			driver.Inspector
		}{overtakenBackend{store}, store.(driver.Inspector)})
		result := startWaiter(t, locks, core.WithLabel("late"))
		must(t, locks.ForceRelease(t.Context(), "k"))

		lease, err := result()
		must(t, err)
		wantLostWithin(t, lease, time.Millisecond)
	})
}
