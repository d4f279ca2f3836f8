package fallback

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/stack"
)

const (
	// bestEffortTimeout is how long Release waits for a node whose breaker is open.
	bestEffortTimeout = 50 * time.Millisecond
	// releaseTimeout is how long Release waits in all. A Redis call ends by itself just before.
	releaseTimeout = driver.TripLimit - 5*time.Millisecond
	// noTimeout is a timeout that never ends.
	noTimeout = time.Duration(math.MaxInt64)
	// largeResult is the size above which even a healthy server may be too slow to accept a result.
	largeResult = 64 << 10
)

// release is one call of Release, after its local half.
type release struct {
	node  *node
	hold  driver.Hold
	after driver.After

	isRetry     bool // the engine is repeating a completion that it could not store
	breakerOpen bool
	localOnly   bool // the remote backend never granted the hold
	unsynced    bool // the remote backend may not have the hold

	othersWait bool // the result so far
	err        error
}

// completes reports whether the key is to stay blocked because its work is done.
func (r *release) completes() bool { return r.after.Keep > 0 }

var errReleaseTimeout = fmt.Errorf("%w: the backend did not confirm the release in time", driver.ErrInconclusive)

// Release implements [driver.Backend]. It returns [driver.ErrLater] for a completion that cannot
// be stored yet, and the engine repeats the call until it can.
//
// It returns within [driver.TripLimit] even during a resync, or if a custom backend blocks. The
// release then goes on in the background.
func (b *Backend) Release(ctx context.Context, h driver.Hold, after driver.After) (others bool, err error) {
	if h.Parked {
		return b.callRelease(ctx, h, after)
	}
	r := release{hold: h, after: after, isRetry: after.Late}

	// A goroutine would double the fallback's cost, so it is used only if the call could overrun.
	if b.remoteIsBuiltIn {
		if r.node = b.lockSyncedNode(h.Key, 0); r.node != nil {
			return b.releaseAndUnlock(ctx, &r)
		}
	}
	return b.releaseWithTimeout(ctx, r)
}

func (b *Backend) releaseWithTimeout(ctx context.Context, r release) (others bool, err error) {
	done := make(chan struct{})
	stack.Go(func() {
		defer close(done)

		// During a resync, a merely local release would not learn that another process has taken the
		// key, and would leave the key locked if this process exits.
		r.node = b.lockSyncedNode(r.hold.Key, noTimeout)
		r.othersWait, r.err = b.releaseAndUnlock(ctx, &r)
	})

	timer := time.NewTimer(releaseTimeout)
	defer timer.Stop()
	select {
	case <-done:
		return r.othersWait, r.err
	case <-timer.C:
		return false, errReleaseTimeout
	}
}

// releaseAndUnlock does the local half of r, unlocks b.mu, and does the remote half.
func (b *Backend) releaseAndUnlock(ctx context.Context, r *release) (others bool, err error) {
	r.breakerOpen = r.node.servesLocallyLocked()
	own := b.holds.find(r.hold)
	storedByResync := own != nil && own.completionStored
	if r.isRetry && storedByResync && !r.breakerOpen {
		b.removeLocked(own)
		b.mu.Unlock()
		return false, nil
	}

	b.releaseLocalLocked(ctx, r, own)
	b.mu.Unlock()

	switch {
	case r.localOnly && !r.completes():
		// The remote backend has nothing to free and nothing to store.
	case !r.breakerOpen:
		// Late stores the completion even if the backend does not have the hold.
		r.after.Late = r.isRetry || r.completes() && r.unsynced
		r.othersWait, r.err = b.releaseRemote(ctx, r.node, r.hold, r.after, false)
	case !r.isRetry && !r.localOnly:
		b.releaseBestEffort(ctx, r)
	}

	if r.mustRepeat() {
		return r.othersWait, driver.ErrLater
	}
	return r.othersWait, r.err
}

// mustRepeat reports whether r is a completion that the remote backend does not have yet.
func (r *release) mustRepeat() bool {
	if !r.completes() {
		return false
	}

	// The first refusal of a local hold's completion is not final. The key's remote holder may be
	// an abandoned attempt that is being rolled back.
	refusedOnce := r.localOnly && !r.isRetry && !isReleased(r.err)
	return r.breakerOpen || refusedOnce
}

// releaseLocalLocked ends the hold in this process, and queues what the remote backend must learn.
// own is nil if the hold is not tracked.
func (b *Backend) releaseLocalLocked(ctx context.Context, r *release, own *hold) {
	_, failOpen := b.failOpen[r.hold.Owner]
	delete(b.failOpen, r.hold.Owner)
	r.localOnly = failOpen || own != nil && own.state == localOnly
	r.unsynced = failOpen || own != nil && own.state != stored

	if !failOpen {
		r.othersWait, r.err = b.local.Release(ctx, r.hold, r.after)
		if r.err != nil && r.breakerOpen {
			r.after = driver.After{} // the hold had ended already, so nothing is stored
		}
	}

	if r.completes() || r.breakerOpen && !r.localOnly {
		b.queueReleaseLocked(r.node, r.hold, r.after)
	} else {
		b.removeLocked(own)
	}
}

// releaseBestEffort sends r to a node whose breaker is open, and waits briefly. A server that is
// out of memory still deletes keys, and this process may exit before the node recovers.
func (b *Backend) releaseBestEffort(ctx context.Context, r *release) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = b.releaseRemote(context.WithoutCancel(ctx), r.node, r.hold, r.after, false)
	}()

	select {
	case <-done:
	case <-time.After(bestEffortTimeout):
	}
}

// releaseRemote releases h in the remote backend. byResync is set if the engine does not know of
// this call and will repeat a completion itself.
func (b *Backend) releaseRemote(ctx context.Context, n *node, h driver.Hold, after driver.After, byResync bool) (others bool, err error) {
	sent := time.Now()
	others, err = b.callRelease(ctx, h, after)
	if errors.Is(err, driver.ErrUnavailable) {
		if after.Keep == 0 {
			h.Replicas = 0 // only a completion waits for replicas
		}
		if len(after.Result) <= largeResult {
			err = n.recordFailure(sent, h, err)
		}
		return others, err
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	own := b.holds.find(h)
	completionStored := after.Keep > 0 && isReleased(err)
	switch {
	case own != nil && completionStored && byResync:
		own.completionStored = true
	case n.servesLocallyLocked():
		// Keep the record: calls are still served locally, and the resync sends it again.
	default:
		b.removeLocked(own)
	}
	return others, err
}

// isReleased reports whether a Release that returned err has taken effect.
func isReleased(err error) bool { return err == nil || errors.Is(err, driver.ErrResultDropped) }

// rollBackLocked releases a remote grant that cannot be used. It does so after a delay, because
// the release wakes the waiters, which would otherwise retry in a tight loop.
func (b *Backend) rollBackLocked(n *node, h driver.Hold) {
	h.Turn = "" // the owner keeps its place in the wait queue
	b.queueReleaseLocked(n, h, driver.After{})
	n.resyncKeyLater(h.Key.String(), retryDelay)
}
