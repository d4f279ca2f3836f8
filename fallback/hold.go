package fallback

import (
	"container/list"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// hold tracks one owner's hold from its grant until the remote backend knows that it has ended.
// All fields are guarded by the backend's mutex. Only the holdTable changes state and after.
type hold struct {
	driver.Hold
	state      syncState
	node       *node
	expires    time.Time // when the hold, or its completion, has expired on both sides
	localSince time.Time // since when it is renewed locally; zero while the remote backend renews it
	degraded   bool      // another process may have held the key at the same time

	after            driver.After // the release that the remote backend has yet to receive
	completionStored bool         // a resync stored the completion, which the engine does not know yet

	expiry   *time.Timer   // drops an ended hold; nil while the hold is live
	charge   *list.Element // in the table's memoryAccount, or nil
	siblings *keyHolds
	element  *list.Element // in siblings; nil once the hold is no longer tracked
}

// syncState says what the remote backend knows of a hold.
//
//	local grant ──▶ localOnly ──┐
//	                            ├── resync ──▶ stored ◀── remote grant
//	                uncertain ──┘                │
//	                    ▲───────── outage ───────┘
//
// A release that cannot be sent leads to releasePending from any state.
type syncState uint8

const (
	localOnly      syncState = iota // it has never seen the hold
	stored                          // it granted or extended the hold, with no outage since
	uncertain                       // it may have lost the hold in an outage
	releasePending                  // it may still have the hold, which has ended
)

// isCompleted reports whether the hold ended with a completion that is still tracked.
func (own *hold) isCompleted() bool { return own.after.Keep > 0 }

// hasEnded reports whether the hold was released, with or without a completion.
func (own *hold) hasEnded() bool { return own.isCompleted() || own.state == releasePending }

// isSynced reports whether the remote backend knows everything about the hold.
func (own *hold) isSynced() bool { return own.state == stored && !own.isCompleted() }

// isInChainOf reports whether h joins this exclusive hold through a chain of calls. Each service in
// a chain exports its own owner, so only the fencing token links them.
func (own *hold) isInChainOf(h driver.Hold) bool {
	switch {
	case own.Kind != driver.Exclusive || h.Kind != driver.Exclusive:
		return false
	case own.state == stored:
		// A hand-off raises the token without a call. The token of an earlier hold is smaller.
		return h.Fence >= own.Fence
	default:
		return h.Fence == own.Fence && h.Fence > 0
	}
}

// remaining returns the time until the hold or its completion expires. It is always positive.
func (own *hold) remaining() time.Duration { return max(time.Until(own.expires), time.Millisecond) }

// extendTo moves the expiry to t, unless it is later already.
func (own *hold) extendTo(t time.Time) {
	if t.After(own.expires) {
		own.expires = t
	}
}

// queueReleaseLocked records that the remote backend has yet to learn of h's release.
func (b *Backend) queueReleaseLocked(n *node, h driver.Hold, after driver.After) {
	own, now := b.holds.track(n, h), time.Now()
	after.Late = true
	switch {
	case after.Keep > 0:
		// A hold that was lost is tracked anew, as localOnly. Its fencing token shows who granted it.
		isNewLocalCompletion := !own.isCompleted() && own.state == localOnly && h.Fence == 0

		b.holds.update(own, own.state, after)
		own.expires = now.Add(after.Keep)
		if isNewLocalCompletion {
			b.holds.memory.charge(own)
		}
	case own.isCompleted() && now.Before(own.expires):
		// This release rolls back an earlier attempt by the same owner. The completion stays.
	default:
		b.holds.update(own, releasePending, after)
		own.extendTo(now.Add(h.TTL))
	}

	own.Fence = h.Fence
	own.completionStored = false
	if own.expiry == nil {
		own.expiry = time.AfterFunc(time.Until(own.expires)+expiryMargin, func() { b.dropExpired(own) })
	} else {
		own.expiry.Reset(time.Until(own.expires) + expiryMargin)
	}
}

// expiryMargin covers a call that was in flight when a hold's expiry was computed.
const expiryMargin = driver.TripLimit

// dropExpired stops tracking an ended hold of which nothing can be left in the remote backend.
func (b *Backend) dropExpired(own *hold) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if own.element == nil || !own.hasEnded() {
		return
	}

	if remaining := time.Until(own.expires) + expiryMargin; remaining > 0 {
		own.expiry.Reset(remaining) // a late renewal has moved the expiry
		return
	}
	b.holds.remove(own)
}

// loseLocked ends a hold that the remote backend has lost or refuses. The engine is notified
// before the key becomes free in this process.
func (b *Backend) loseLocked(h driver.Hold, err error) {
	own := b.holds.find(h)
	if own == nil || own.hasEnded() {
		return
	}

	reason := driver.ReasonTaken
	switch {
	case errors.Is(err, driver.ErrGone):
		reason = driver.ReasonDeleted
	case !errors.Is(err, driver.ErrLost):
		reason = driver.ReasonUnavailable
		err = fmt.Errorf("%w: the backend has recovered and refuses the lease: %w", driver.ErrLost, err)
	}
	if reason == driver.ReasonTaken && own.state != stored {
		own.node.takenElsewhere++
		b.reportDegradedLocked(TakenElsewhere, own.node, h.Key)
	}

	b.notifyLocked(driver.Lost{Key: h.Key, Owner: h.Owner, Reason: reason, Err: err})
	b.engineEvents.add(func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.freeLocked(own)
	})
}

// freeLocked stops tracking a hold and frees its key in this process.
func (b *Backend) freeLocked(own *hold) {
	_, _ = b.local.Release(context.Background(), own.Hold, driver.After{})
	b.removeLocked(own)
}

// removeLocked stops tracking a hold, and drops the local copy of its completion. own may be nil.
func (b *Backend) removeLocked(own *hold) {
	if own == nil {
		return
	}

	b.holds.remove(own)
	b.logWriteBackEndLocked()
	if !b.holds.isOccupied(own.Key) {
		_ = b.local.(driver.Inspector).ForceRelease(context.Background(), own.Key)
	}
}
