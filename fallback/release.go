package fallback

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/errcause"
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

var errReleaseTimeout = errcause.NoReply.Mark(fmt.Errorf("%w: the backend did not confirm the release in time", driver.ErrInconclusive))

// Release implements [driver.Backend]. It returns [driver.ErrLater] for a completion that cannot
// be stored yet, and the engine repeats the call until it can.
//
// It returns within [driver.TripLimit] even during a resync, or if a custom backend blocks. The
// release then goes on in the background. A repeated completion may take a second longer, because
// only a few of them are sent at a time.
func (b *Backend) Release(ctx context.Context, h driver.Hold, after driver.After) (others bool, err error) {
	if h.Parked {
		return b.callRelease(ctx, h, after)
	}

	// A goroutine would double the fallback's cost, so it is used only if the call could overrun.
	if b.remoteIsBuiltIn {
		if n := b.lockSyncedNode(h.Key, 0); n != nil {
			return b.releaseAndUnlock(ctx, n, h, after)
		}
	}
	return b.releaseWithTimeout(ctx, h, after)
}

func (b *Backend) releaseWithTimeout(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	var others bool
	var err error
	done := make(chan struct{})
	stack.Go(func() {
		defer close(done)

		// During a resync, a merely local release would not learn that another process has taken the
		// key, and would leave the key locked if this process exits.
		n := b.lockSyncedNode(h.Key, noTimeout)
		others, err = b.releaseAndUnlock(ctx, n, h, after)
	})

	timeout := releaseTimeout
	if isWriteBack(after) {
		timeout += writeBackTimeout // or the engine would never see a slow server's success
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-done:
		return others, err
	case <-timer.C:
		return false, errReleaseTimeout
	}
}

// releaseAndUnlock releases h in this process, unlocks b.mu, and then calls the remote backend if
// that is needed. after.Late is set if the engine is repeating a completion that it could not store.
func (b *Backend) releaseAndUnlock(ctx context.Context, n *node, h driver.Hold, after driver.After) (others bool, err error) {
	own := b.holds.find(h)
	switch {
	case n.servesLocallyLocked():
		return b.releaseInOutageAndUnlock(ctx, n, own, h, after)
	case after.Late && own != nil && own.completionStored:
		// A resync has stored the completion since the engine's last call.
		b.removeLocked(own)
		b.mu.Unlock()
		return false, nil
	case after.Keep > 0:
		return b.completeAndUnlock(ctx, n, own, h, after)
	default:
		return b.freeAndUnlock(ctx, n, own, h, after)
	}
}

// freeAndUnlock is a release without a completion, on a node that is available.
func (b *Backend) freeAndUnlock(ctx context.Context, n *node, own *hold, h driver.Hold, after driver.After) (others bool, err error) {
	state, others, err := b.releaseLocalLocked(ctx, own, h, after)
	b.removeLocked(own)
	b.mu.Unlock()

	if state == localOnly {
		return others, err // the remote backend has nothing to free
	}
	return b.releaseRemote(ctx, n, h, after, false)
}

// completeAndUnlock is a release with a completion, on a node that is available. The completion
// stays queued until the remote backend has replied.
func (b *Backend) completeAndUnlock(ctx context.Context, n *node, own *hold, h driver.Hold, after driver.After) (others bool, err error) {
	state, _, _ := b.releaseLocalLocked(ctx, own, h, after) // the remote backend's result counts
	b.queueReleaseLocked(n, h, after)
	b.mu.Unlock()

	if isWriteBack(after) {
		return b.writeBack(ctx, n, h, len(after.Result), false)
	}
	if state == localOnly {
		b.enforceMaxMemory()
	}

	if state != stored {
		after.Late = true // stores the completion even if the remote backend does not have the hold
	}
	others, err = b.releaseRemote(ctx, n, h, after, false)

	// The first refusal of a local hold's completion is not final. The key's remote holder may be
	// an abandoned attempt that is being rolled back.
	if state == localOnly && !isReleased(err) {
		return others, driver.ErrLater
	}
	return others, err
}

// releaseInOutageAndUnlock is a release on a node whose calls are served locally. It queues what
// the remote backend must learn, and has the engine repeat a completion.
func (b *Backend) releaseInOutageAndUnlock(ctx context.Context, n *node, own *hold, h driver.Hold, after driver.After) (others bool, err error) {
	isFirstCall := !after.Late
	state, others, err := b.releaseLocalLocked(ctx, own, h, after)
	if err != nil {
		after = driver.After{} // the hold had ended already, so nothing is stored
	}

	if after.Keep > 0 || state != localOnly {
		b.queueReleaseLocked(n, h, after)
	} else {
		b.removeLocked(own)
	}
	b.mu.Unlock()

	switch {
	case isFirstCall && state != localOnly:
		b.releaseBestEffort(ctx, n, h, after)
	case isFirstCall:
		b.enforceMaxMemory()
	}
	if after.Keep > 0 {
		return others, driver.ErrLater
	}
	return others, err
}

// releaseLocalLocked ends h in this process, and returns what the remote backend knew of it. own is
// nil if the hold is not tracked. It then counts as stored, unless it has failed open.
func (b *Backend) releaseLocalLocked(ctx context.Context, own *hold, h driver.Hold, after driver.After) (state syncState, others bool, err error) {
	if _, failedOpen := b.failOpen[h.Owner]; failedOpen {
		delete(b.failOpen, h.Owner)
		return localOnly, false, nil
	}

	state = stored
	if own != nil {
		state = own.state
	}
	others, err = b.local.Release(ctx, h, after)
	return state, others, err
}

// releaseBestEffort sends a release to a node whose breaker is open, and waits briefly. A server that
// is out of memory still deletes keys, and this process may exit before the node recovers.
func (b *Backend) releaseBestEffort(ctx context.Context, n *node, h driver.Hold, after driver.After) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = b.releaseRemote(context.WithoutCancel(ctx), n, h, after, false)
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
