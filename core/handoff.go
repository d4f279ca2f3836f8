package core

import "time"

// handOffWindow is how long after its grant a lock may be handed off. After that it goes through
// the backend, so that other processes do not starve and the grant is never stale.
const handOffWindow = 3 * time.Millisecond

// tryHandOffLocked passes an exclusive lock whose last lease was released to the first local waiter,
// skipping the backend. It reports whether it did.
func (h *hold) tryHandOffLocked() bool {
	ks, locks := h.key, h.key.locks
	next := ks.queue.first()
	hasSleepingWaiter := next != nil && next.state == sleeping && !next.isInWaitStartLocked()
	if !hasSleepingWaiter || locks.state != engineOpen || !h.canPassTo(next) {
		return false
	}

	now := time.Now()
	age := time.Duration(locks.instantOf(now) - h.grantedAt)
	if age > handOffWindow || !now.Before(h.deadline) {
		return false
	}

	// Fencing tokens follow the backend's clock in microseconds. Issuing at most one for each
	// microsecond since the grant keeps them behind the next token that the backend issues.
	if h.Fence > 0 {
		if h.Fence-h.grant.Fence >= age.Microseconds() {
			return false
		}
		h.Fence++
	}

	// The next holder's ticket must leave the backend's queue. The final release removes one.
	next.leaveQueueLocked()
	if h.Turn == "" {
		h.Turn = next.Turn
	} else if next.Turn != "" {
		ks.rollBackLocked(next.Hold, false)
	}

	if h.renew != next.renew {
		h.renew = next.renew
		h.rescheduleLocked()
	}
	h.endLocked(ErrReleased, "")
	next.trace.handedOff = true
	next.wakeup <- transition{lease: h.beginLocked(next, now)}
	return true
}

// canPassTo reports whether the hold is exactly what next would have requested from the backend.
func (h *hold) canPassTo(next *waiter) bool {
	isPlainMutex := h.Kind == Exclusive && !h.Fair
	if !isPlainMutex || h.pinned || h.after != nil {
		return false
	}

	// Compare everything but the fields that identify a single attempt.
	wanted := next.Hold
	wanted.Owner, wanted.Since, wanted.Turn, wanted.Fence = h.Owner, h.Since, h.Turn, h.Fence
	return wanted == h.Hold
}
