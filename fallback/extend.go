package fallback

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// Extend implements [driver.Backend].
func (b *Backend) Extend(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	h.Replicas = 0 // only Acquire waits for replicas
	return b.route(ctx, h, b.extendRemote, b.extendLocalLocked)
}

// extendRemote extends h in the remote backend. If the backend does not have the hold, and an
// outage explains that, it acquires the hold again.
func (b *Backend) extendRemote(ctx context.Context, n *node, h driver.Hold) (driver.Grant, error) {
	sent := time.Now()
	b.mu.Lock()
	own := b.holds.find(h)
	wasUnsynced := own != nil && own.state != stored
	b.mu.Unlock()

	grant, err := b.callExtend(ctx, h)
	reacquired := errors.Is(err, driver.ErrLost) && b.beginReacquire(h, wasUnsynced)
	if reacquired {
		// A fencing token above 0 says that the hold exists already, so it passes the wait queue.
		h.Fair, h.Turn, h.Fence = false, "", max(h.Fence, 1)
		grant, err = b.callAcquire(ctx, h)
		if errors.Is(err, driver.ErrNotAcquired) {
			err = driver.ErrTaken
		}
	}
	if errors.Is(err, driver.ErrUnavailable) {
		return grant, n.recordFailure(sent, h, err)
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case err == nil:
		// Only the success of the owner that failed last counts. Other renewals prove nothing,
		// because a server that is out of memory still renews.
		if h.Owner == n.lastOwner {
			n.recordReplyLocked(sent, nil)
		}
		grant, err = b.acceptGrantLocked(ctx, n, h, sent, grant, b.local.Extend)
		if err != nil && reacquired {
			b.rollBackLocked(n, h) // the hold's own release may have overtaken the Acquire
		}
	case errors.Is(err, driver.ErrLost):
		b.loseLocked(h, err)
	}
	return grant, err
}

// beginReacquire reports whether h, which the remote backend does not have, may be acquired again.
// If so it marks the hold as degraded, because others may have held the key in between.
//
// wasUnsynced is the state from before the Extend. It matters because a concurrent renewal may
// have stored the hold while the reply was on its way.
func (b *Backend) beginReacquire(h driver.Hold, wasUnsynced bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()

	own := b.holds.find(h)
	if own == nil || own.state == releasePending {
		return false
	}
	if own.state == stored && !wasUnsynced {
		return false // no outage explains the loss
	}
	if b.settings.noCarryOver && !own.degraded {
		return false
	}

	// During a resync no call of the engine is in flight, and the lease may end before the next one.
	if !own.degraded {
		b.notifyLocked(driver.Degraded{Key: h.Key, Owner: h.Owner, Reason: degradedReason})
		if own.localSince.IsZero() { // a local renewal has reported it already
			b.reportDegradedLocked(CarriedOver, own.node, h.Key)
		}
	}

	b.holds.setState(own, uncertain)
	own.degraded = true
	return true
}

func (b *Backend) extendLocalLocked(ctx context.Context, n *node, h driver.Hold) (driver.Grant, error) {
	now := time.Now()
	localSince, failOpen := b.failOpen[h.Owner]
	if !failOpen {
		if own := b.holds.find(h); b.settings.noCarryOver && own != nil && !own.degraded {
			return driver.Grant{}, n.breakerOpenErrorLocked("fallback.WithoutCarryOver forbids a local renewal")
		}
		if _, err := b.local.Extend(ctx, h); err != nil {
			return driver.Grant{}, err
		}

		own := b.holds.track(n, h)
		if own.localSince.IsZero() {
			b.holds.setState(own, uncertain)
			own.localSince = now
			b.reportDegradedLocked(CarriedOver, n, h.Key)
		}
		own.extendTo(now.Add(h.TTL))
		localSince = own.localSince
	}

	if limit := b.settings.maxLocalHold; limit > 0 && now.Add(h.TTL).Sub(localSince) > limit {
		return driver.Grant{}, fmt.Errorf("%w: fallback.WithMaxLocalHold allows %v without the backend: %w",
			driver.ErrLost, limit, driver.ErrUnavailable)
	}
	return driver.Grant{Degraded: degradedReason, Open: b.settings.policy == Allow}, nil
}
