package core

import (
	"context"
	"errors"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/schedule"
)

// minRollbackBackoff is the delay before the first retry of a rollback.
const minRollbackBackoff = 250 * time.Millisecond

// rollback removes a lock or a ticket that nobody in this process holds: that of an abandoned or
// failed attempt, of a lost hold, or of a release that did not reach the backend.
type rollback struct {
	locks *Locks
	hold  driver.Hold

	// abandoned is an attempt that was still in flight, and must finish first. It is usually nil.
	abandoned *pendingAcquire

	// uncertain is set if the attempt may reach the backend even after a Release has. One successful
	// Release is then not enough.
	uncertain bool

	// wasHeld is set for a failed release. Its lock certainly exists and blocks other callers, so its
	// retries do not back off. A failed attempt has probably taken nothing.
	wasHeld bool

	backoff time.Duration
	until   time.Time // after that, nothing can be left to remove
	schedule.Place
}

// rollBackLocked releases h in the background. See rollback for uncertain.
func (ks *keyState) rollBackLocked(h driver.Hold, uncertain bool) {
	r := ks.newRollbackLocked(h)
	r.uncertain = uncertain
	ks.startCleanupLocked(r)
}

// rollBackAbandonedLocked releases whatever call still achieves.
func (ks *keyState) rollBackAbandonedLocked(call *pendingAcquire) {
	r := ks.newRollbackLocked(call.hold)
	r.abandoned = call
	ks.beginCallLocked() // the call stays in flight after its waiter has left
	ks.startCleanupLocked(r)
}

// retryReleaseLocked repeats a release that did not reach the backend.
func (ks *keyState) retryReleaseLocked(h *hold) {
	r := ks.newRollbackLocked(h.Hold)
	r.wasHeld, r.until = true, h.deadline
	ks.startCleanupLocked(r)
}

func (ks *keyState) newRollbackLocked(h driver.Hold) *rollback {
	ks.locks.rollbacks++
	return &rollback{locks: ks.locks, hold: h, backoff: minRollbackBackoff, until: time.Now().Add(maxPacketDelay)}
}

func (r *rollback) onDueLocked() { r.locks.startRetryLocked(r) }

func (r *rollback) try() {
	locks := r.locks
	var err error
	if tookNothing := r.awaitAbandoned(); !tookNothing {
		_, err = locks.callRelease(context.Background(), r.hold, driver.After{})
	}

	locks.mu.Lock()
	defer locks.unlock()
	succeeded := !errors.Is(err, ErrUnavailable) && !r.uncertain
	if succeeded || time.Until(r.until) <= 0 || locks.state == engineClosed {
		r.finishLocked()
		return
	}

	locks.scheduleRetryLocked(r, r.backoff, locks.rollbacks+locks.completions, r.until)
	if !r.wasHeld {
		r.backoff = min(2*r.backoff, maxCleanupBackoff)
	}
}

// awaitAbandoned waits for the reply to the abandoned attempt, which the Release must not overtake.
// It reports whether that attempt has certainly left neither a lock nor a ticket. In an overload most
// have not, and their releases would add to it.
func (r *rollback) awaitAbandoned() (tookNothing bool) {
	call := r.abandoned
	if call == nil {
		return false
	}
	<-call.done
	r.abandoned, r.uncertain = nil, mayStillBeGranted(call.grant, call.err)

	r.locks.mu.Lock()
	defer r.locks.unlock()
	ks := r.locks.keys[r.hold.Key] // the call in flight has kept the key state alive
	if errors.Is(call.err, ErrUnavailable) {
		ks.cancelCallLocked() // a timeout is not a reply, so the backend is still silent
	} else {
		ks.endCallLocked()
	}
	return call.err != nil && !r.uncertain && r.hold.Turn == ""
}

func (r *rollback) finishLocked() {
	locks := r.locks
	locks.rollbacks--
	locks.changed.Broadcast()

	if ks := locks.keys[r.hold.Key]; ks != nil && r.wasHeld {
		ks.wakeFirstLocked()
	}
}
