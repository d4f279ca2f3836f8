package fallback

import (
	"context"
	"slices"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// findLocked returns the record of h, or nil.
func (b *backend) findLocked(h driver.Hold) *hold {
	for _, own := range b.holds[h.Key.String()] {
		if own.Owner == h.Owner {
			return own
		}
	}
	return nil
}

// trackLocked returns the record of h, which it creates if needed, and assigns it to n.
func (b *backend) trackLocked(n *node, h driver.Hold) *hold {
	own := b.findLocked(h)
	if own == nil {
		own = &hold{Hold: h, expires: time.Now().Add(h.TTL)}
		b.holds[h.Key.String()] = append(b.holds[h.Key.String()], own)
	}
	own.node = n
	return own
}

// localParticipantLocked returns an owner in this process that is, or has joined, the exported one.
func (b *backend) localParticipantLocked(key driver.Key, exported string) string {
	for _, own := range b.holds[key.String()] {
		if !own.hasEnded() && (own.Owner == exported || own.Join == exported) {
			return own.Owner
		}
	}
	return ""
}

// hasLiveHoldsLocked reports whether any engine still holds a lock.
func (b *backend) hasLiveHoldsLocked() bool {
	for _, holds := range b.holds {
		if slices.ContainsFunc(holds, func(own *hold) bool { return !own.hasEnded() }) {
			return true
		}
	}
	return false
}

// removeLocked stops tracking a hold, and drops the local copy of its completion.
func (b *backend) removeLocked(own *hold) {
	if own == nil {
		return
	}
	left := slices.DeleteFunc(b.holds[own.Key.String()], func(o *hold) bool { return o == own })
	if b.holds[own.Key.String()] = left; len(left) == 0 {
		delete(b.holds, own.Key.String())
	}
	if !slices.ContainsFunc(left, func(o *hold) bool { return o.isCompleted() || o.state != releasePending }) {
		_ = b.local.(driver.Inspector).ForceRelease(context.Background(), own.Key)
	}
}

const sweepInterval = 2 * time.Second

// sweep drops the pending releases of holds that have expired.
func (b *backend) sweep() {
	b.mu.Lock()
	defer b.mu.Unlock()

	left, now := map[string][]*hold{}, time.Now() // a new map, because maps do not shrink
	b.sweepScheduled = false
	for key, holds := range b.holds {
		holds = slices.DeleteFunc(holds, func(own *hold) bool { return own.hasEnded() && now.Sub(own.expires) > sweepInterval })
		if len(holds) > 0 {
			left[key] = holds
		}
		if slices.ContainsFunc(holds, (*hold).hasEnded) {
			b.scheduleSweepLocked()
		}
	}
	b.holds = left
}

func (b *backend) scheduleSweepLocked() {
	if !b.sweepScheduled {
		b.sweepScheduled = true
		time.AfterFunc(sweepInterval, b.sweep)
	}
}
