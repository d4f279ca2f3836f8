package core_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
)

// The holder is cut off. The backend must still have its lock at the moment when it stops working.
func TestDeadline_PassesBeforeTheKeyIsFree(t *testing.T) {
	forEachWayToHold(t, func(t *testing.T, lease *core.Lease, link *outage, store core.Backend) {
		link.down.Store(true)
		wantErr(t, lease.Extend(t.Context(), time.Minute), core.ErrUnavailable)

		wantLostWithin(t, lease, time.Minute)
		if isFree(t, newLocks(t, store), "k") {
			t.Error("the key was free for another process before the lease had ended")
		}
	})
}

func TestAcquire_ReplyAfterTheTTLGrantsNothing(t *testing.T) {
	for name, mode := range lockModes {
		runInBubble(t, name, func(t *testing.T) {
			locks := newLocks(t, lateReplyBackend{core.Local(), time.Second}, mode)
			_, err := locks.Acquire(t.Context(), "k", core.WithTTL(time.Second))
			wantErr(t, err, core.ErrUnavailable)
		})
	}
}

// Two round trips fit into the TTL, but not with a third of the TTL between them.
func TestRenewal_KeepsUpWithLateReplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Second) // until the last renewal has returned
		locks := newLocks(t, lateReplyBackend{core.Local(), 400 * time.Millisecond})
		lease := acquire(t, locks, "k", core.WithTTL(time.Second))
		time.Sleep(5 * time.Second)
		release(t, lease)
	})
}
