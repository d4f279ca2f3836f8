package fallback

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// hold tracks one owner's hold from its grant until the remote backend knows that it has ended.
// All fields are guarded by the backend's mutex.
type hold struct {
	driver.Hold
	state      syncState
	node       *node
	expires    time.Time // when the hold, or its completion, has expired on both sides
	localSince time.Time // since when it is renewed locally; zero while the remote backend renews it
	degraded   bool      // another process may have held the key at the same time

	after            driver.After // the release that the remote backend has yet to receive
	completionStored bool         // a resync stored the completion, which the engine does not know yet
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

// extendTo moves the expiry to t, unless it is later already.
func (own *hold) extendTo(t time.Time) {
	if t.After(own.expires) {
		own.expires = t
	}
}

// queueReleaseLocked records that the remote backend has yet to learn of h's release.
func (b *backend) queueReleaseLocked(n *node, h driver.Hold, after driver.After) {
	own, now := b.trackLocked(n, h), time.Now()
	switch {
	case after.Keep > 0:
		own.after, own.expires = after, now.Add(after.Keep)
	case own.isCompleted() && now.Before(own.expires):
		// This release rolls back an earlier attempt by the same owner. The completion stays.
	default:
		own.after, own.state = after, releasePending
		own.extendTo(now.Add(h.TTL))
	}

	own.Fence = h.Fence
	own.after.Late = true
	own.completionStored = false
	b.scheduleSweepLocked()
}

// The values of [driver.Lost.Reason].
const (
	reasonTaken       = "taken"
	reasonDeleted     = "deleted"
	reasonForced      = "forced"
	reasonUnavailable = "unavailable"
)

// loseLocked ends a hold that the remote backend has lost or refuses. The engine is notified
// before the key becomes free in this process.
func (b *backend) loseLocked(h driver.Hold, err error) {
	own := b.findLocked(h)
	if own == nil || own.hasEnded() {
		return
	}

	reason := reasonTaken
	switch {
	case errors.Is(err, driver.ErrGone):
		reason = reasonDeleted
	case !errors.Is(err, driver.ErrLost):
		reason = reasonUnavailable
		err = fmt.Errorf("%w: the backend has recovered and refuses the lease: %w", driver.ErrLost, err)
	}
	if reason != reasonUnavailable && own.state != stored {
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
func (b *backend) freeLocked(own *hold) {
	_, _ = b.local.Release(context.Background(), own.Hold, driver.After{})
	b.removeLocked(own)
}
