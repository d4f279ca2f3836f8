package redlock

import (
	"context"
	"errors"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// Acquire implements [driver.Backend].
func (r *RedLock) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if err := r.checkSupported(h); err != nil {
		return driver.Grant{}, err
	}
	r.startProbe(probeInterval)
	h = withSignature(h)

	v, repeated := r.voteUntilSettled(ctx, h)

	// After ErrUnavailable the engine retries or releases. A rollback from here could arrive after
	// that retry and take the lock away.
	if v.err != nil && !isUnavailable(v.err) {
		r.rollBack(ctx, h, v.broadcast, repeated)
	}
	return driver.Grant{Fence: v.fence, Ahead: v.ahead, Alone: true}, v.err
}

// voteUntilSettled repeats a vote for a short time while its outcome is about to change: after a
// split vote, or while nodes are being enrolled. It reports whether it voted more than once.
func (r *RedLock) voteUntilSettled(ctx context.Context, h driver.Hold) (v votes, repeated bool) {
	deadline := callDeadline()
	v = r.vote(ctx, h, deadline)
	end := time.Now().Add(min(r.nodeTimeout, DefaultNodeTimeout))

	probed := false
	for backoff := time.Millisecond; v.worthRetrying && time.Now().Before(end); backoff *= 2 {
		if isUnavailable(v.err) {
			if probed {
				break
			}
			probed = true
			select {
			case <-r.startProbe(minProbeInterval).done:
			case <-time.After(time.Until(end)):
			}
		}

		if time.Until(deadline) < time.Since(v.start)+backoff {
			break // another vote would time out
		}
		time.Sleep(backoff)
		v, repeated = r.vote(ctx, h, deadline), true
	}
	return v, repeated
}

// vote requests h from all nodes once.
func (r *RedLock) vote(ctx context.Context, h driver.Hold, deadline time.Time) votes {
	v := newVotes()
	v.broadcast = r.broadcast(h.Owner, r.timeoutFor(h, deadline), func(n *nodeState) reply { return r.acquireAt(ctx, n, h) })
	v.collect()
	if len(v.fences) < r.quorum {
		v.err = v.failure(h)
		return v
	}

	v.fence, v.ahead, v.err = r.chooseFence(ctx, h, &v, deadline)
	if v.err != nil {
		return v
	}

	fence := v.fence
	v.followUp(isRefusal, func(n *nodeState, _ error) {
		if h.Turn != "" {
			_, _ = n.Release(ctx, h, driver.After{}) // leave this node's wait queue
		}
		r.repair(ctx, n, h, fence)
	})
	return v
}

// acquireAt requests h from one node, and records what the reply says about the node.
func (r *RedLock) acquireAt(ctx context.Context, n *nodeState, h driver.Hold) (result reply) {
	sent := time.Now()
	switch probeErr := n.probeErr.Load(); {
	case n.identified.Load():
		result.grant, result.err = n.Acquire(ctx, h)
	case probeErr != nil:
		result.err = unreachedError{*probeErr}
	default:
		result.err = errUnidentified
	}

	replyLost := isUnavailable(result.err) && !errors.Is(result.err, driver.ErrUnsent)
	switch {
	case errors.Is(result.err, ErrForgot):
		r.startProbe(minProbeInterval)
	case replyLost, result.grant.Repeated:
		r.lastLostReply.Store(time.Now().UnixNano())
	}

	if result.err != nil {
		r.markNotFree(h.Key, n, sent, result.err)
	}
	return result
}

const (
	maxRepairAttempts = 20
	repairBackoff     = 3 * time.Millisecond
)

// repair gives h, which a majority holds, to a node that refused or lost it. The hold then
// survives the loss of other nodes.
func (r *RedLock) repair(ctx context.Context, n *nodeState, h driver.Hold, fence int64) {
	h.Turn, h.Fence = "", fence
	for range maxRepairAttempts {
		if n.hasQueuedCalls(h.Owner) || !isRefusal(r.acquireAt(ctx, n, h).err) {
			return
		}
		time.Sleep(repairBackoff) // the node's holder has no majority, and is about to roll back
	}
}

// rollBack releases h at the nodes that granted it or may still do so. If the vote was repeated,
// that includes nodes which only an earlier vote reached.
func (r *RedLock) rollBack(ctx context.Context, h driver.Hold, b *broadcast, repeated bool) {
	r.ended.add(h.Note)
	h.Turn = "" // the owner keeps its place in the wait queue
	mayHold := func(err error) bool { return !isRefusal(err) && (repeated || !errors.Is(err, driver.ErrUnsent)) }

	b.followUp(mayHold, func(n *nodeState, err error) {
		replies := 1
		if isUnavailable(err) || r.lostReplyRecently() {
			replies = 2
		}
		n.retryRelease(ctx, releaseRetry{hold: h, replies: replies})
	})
}
