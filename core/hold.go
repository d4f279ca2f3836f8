package core

import (
	"fmt"
	"slices"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/schedule"
)

// hold is a lock that the backend has granted to one owner. It has one lease, plus one for each
// reentrant Acquire. It is active until its last lease is released or it is lost. A hand-off keeps
// it active and replaces its lease.
type hold struct {
	driver.Hold
	key   *keyState
	grant driver.Grant

	leases      []*Lease  // the unreleased ones, in no order
	firstLease  Lease     // allocated with the hold, to save an allocation
	leaseBuffer [1]*Lease // backs leases, likewise

	grantedAt instant   // when the grant arrived
	began     time.Time // when the current holder got it; later than grantedAt after a hand-off
	deadline  time.Time // when it ends unless it is extended
	renewAt   instant   // when the next renewal is due

	renewalErr error         // why the latest renewal failed, or nil
	lost       error         // why it ended before its release, or nil
	after      *driver.After // set if the first lease has completed the key
	trace      *holdTrace    // nil without a Tracer

	schedule.Place       // the next renewal, or the deadline
	index          int32 // in key.holds
	timelyLeases   int32 // unreleased leases that are within their WithMaxHold, or have none
	renew          bool  // it is renewed automatically
	renewing       bool  // a renewal is in flight
	pinned         bool  // it must not be handed off
	asyncRelease   bool  // the current holder asked for WithAsyncRelease
}

func (h *hold) before(other *hold) bool { return h.deadline.Before(other.deadline) }
func (h *hold) heapIndex() *int32       { return &h.index }

// activeLocked reports whether the hold is neither released nor lost.
func (h *hold) activeLocked() bool { return h.lost == nil && len(h.leases) > 0 }

// isGuest reports whether the hold has joined an exported one, whose holder decides how the work ends.
func (h *hold) isGuest() bool { return h.Join != "" && !h.Resumed }

// leaseDeadline returns the local deadline of a lock that was requested at sent. It allows for the
// backend's clock to run 1 % and 2 ms ahead.
func leaseDeadline(sent time.Time, ttl time.Duration) time.Time {
	return sent.Add(ttl - ttl/100 - 2*time.Millisecond)
}

// addHoldLocked creates the hold that the backend has granted to w, and returns its lease.
func (ks *keyState) addHoldLocked(w *waiter, grant driver.Grant) *Lease {
	now := time.Now()
	h := &hold{
		Hold:      w.Hold,
		key:       ks,
		grant:     grant,
		grantedAt: ks.locks.instantOf(now),
		deadline:  leaseDeadline(w.Since, w.TTL),
		renew:     w.renew,
		pinned:    w.Join != "" || grant.Ahead,
	}
	h.Fence, h.leases = grant.Fence, h.leaseBuffer[:0]
	h.planRenewalLocked(w.Since)
	h.rescheduleLocked()

	ks.holds.add(h)
	if h.Kind == Exclusive {
		ks.exclusiveHolds++
	}
	if ks.byOwner != nil {
		ks.byOwner[h.Owner] = h
	}

	lease := h.beginLocked(w, now)
	ks.loseConflictingLocked(h)
	h.updateBlockerLocked()
	return lease
}

// loseConflictingLocked ends the local holds that cannot coexist with the new hold h. That the
// backend granted h proves that it has lost them.
func (ks *keyState) loseConflictingLocked(h *hold) {
	// Readers and permits conflict only with an exclusive hold, so they usually skip the scan.
	if h.grant.Open || len(ks.holds) == 1 || ks.exclusiveHolds == 0 {
		return
	}

	// A hold that joins one of the others conflicts with nothing that the other has not ended already.
	peer := ks.holds[0]
	if peer == h {
		peer = ks.holds[1]
	}
	if !peer.grant.Open && h.mayHaveJoined(peer) {
		return
	}

	for _, other := range slices.Clone(ks.holds) {
		if other == h || !h.conflictsWith(other) {
			continue
		}

		// Replies can overtake each other. The hold with the smaller token is the one that is gone.
		loser := other
		if h.Fence > 0 && other.Fence > h.Fence {
			loser = h
		}
		loser.loseLocked(driver.ReasonDeleted,
			fmt.Errorf("%w: the backend has granted %s again", ErrLost, driver.Quote(ks.key.Name)))
	}
}

// conflictsWith reports whether the backend could not have granted h while other existed.
func (h *hold) conflictsWith(other *hold) bool {
	if other.grant.Open || h.mayHaveJoined(other) {
		return false
	}
	return h.Kind == Exclusive || other.Kind == Exclusive
}

// mayHaveJoined reports whether h has joined the exported hold that other belongs to. Without
// fencing tokens there is no way to tell, and it assumes so.
func (h *hold) mayHaveJoined(other *hold) bool {
	if h.Resumed {
		return other.isGuest() // the guests of a transferred lease stay
	}
	return h.Join != "" && (h.Fence == other.Fence || h.Fence == 0)
}

// updateBlockerLocked records whether the hold excludes all other callers of this process.
func (h *hold) updateBlockerLocked() {
	exclusive := h.Kind == Exclusive && !h.isGuest() && !h.grant.Open
	if exclusive && h.activeLocked() {
		h.key.blocker = h
	} else if h.key.blocker == h {
		h.key.blocker = nil
	}
}

// beginLocked makes w the holder, after a grant or a hand-off, and returns its lease.
func (h *hold) beginLocked(w *waiter, now time.Time) *Lease {
	h.began, h.asyncRelease = now, w.asyncRelease
	h.key.locks.activeHolds++
	h.traceBeginLocked(w)
	return h.addLeaseLocked(w)
}

// addLeaseLocked adds a lease for w.
func (h *hold) addLeaseLocked(w *waiter) *Lease {
	lease := &h.firstLease
	if lease.locks != nil {
		lease = new(Lease)
	}
	*lease = Lease{
		locks:     w.locks,
		hold:      h,
		fence:     h.Fence,
		parent:    w.ctx,
		scope:     scope{lease: lease, outer: w.outer},
		index:     int32(len(h.leases)),
		reentrant: len(h.leases) > 0,
	}
	h.leases = append(h.leases, lease)
	h.timelyLeases++

	if w.maxHold > 0 {
		lease.maxHold = time.AfterFunc(w.maxHold, lease.onMaxHold)
	}
	return lease
}

// removeLeaseLocked removes a released lease.
func (h *hold) removeLeaseLocked(lease *Lease) {
	last := len(h.leases) - 1
	moved := h.leases[last]
	h.leases[lease.index], moved.index = moved, lease.index
	h.leases[last] = nil
	h.leases = h.leases[:last]

	if !lease.overdue {
		h.timelyLeases--
	}
}

// expireLocked ends a hold whose deadline has passed.
func (h *hold) expireLocked() {
	cause := h.renewalErr
	if cause == nil && h.renewing {
		cause = errNoReply
	}

	key := driver.Quote(h.Key.Name)
	if cause != nil {
		h.loseLocked(driver.ReasonUnavailable, fmt.Errorf("%w: %s could not be renewed in time: %w", ErrLost, key, cause))
	} else {
		h.loseLocked(driver.ReasonExpired, fmt.Errorf("%w: %s expired", ErrLost, key))
	}
}

// loseLocked ends an active hold without a release. The leases' contexts are canceled before any
// waiter is woken, so the next local holder never overlaps with a live context.
func (h *hold) loseLocked(reason string, cause error) {
	if !h.activeLocked() {
		return
	}
	ks := h.key

	h.lost = cause
	for _, lease := range h.leases {
		lease.cancelLocked(cause)
		if lease.awaited {
			ks.locks.lostInUse++
		}
	}
	h.detachLocked()
	h.endLocked(cause, reason)

	ks.wakeFirstLocked()
	ks.rollBackLocked(h.Hold, h.grant.Repeated) // a renewal in flight may keep the key for another TTL
}

// detachLocked removes a hold that is no longer active from its key and from the schedule.
func (h *hold) detachLocked() {
	ks := h.key
	ks.locks.schedule.Remove(h)
	ks.holds.remove(h)
	delete(ks.byOwner, h.Owner)
	if h.Kind == Exclusive {
		ks.exclusiveHolds--
	}
	h.updateBlockerLocked()
}

// endLocked reports that the current holder's time is over: by a release or a hand-off if
// lossReason is empty, and otherwise by a loss. The Tracer, the log and Losses all learn it here.
func (h *hold) endLocked(cause error, lossReason string) {
	locks := h.key.locks
	h.traceEndLocked(cause, lossReason)
	if lossReason != "" {
		locks.recordLossLocked(h, lossReason)
	}

	locks.activeHolds--
	locks.changed.Broadcast()
}
