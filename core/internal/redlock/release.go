package redlock

import (
	"context"
	"errors"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// Release implements [driver.Backend]. It returns once a majority has replied, and retries at the
// other nodes in the background. After ErrUnavailable the engine repeats the whole call instead.
//
// A completion counts once a majority stores it, because every later Acquire needs one of those
// nodes. It is also sent to the nodes that did not have the hold, so that it is lost only when a
// majority loses its data.
func (r *RedLock) Release(ctx context.Context, h driver.Hold, after driver.After) (others bool, err error) {
	if r.configErr != nil {
		return false, r.configErr
	}
	h = withSignature(h)
	r.ended.add(h.Note)

	completes := after.Keep > 0
	keepUntil := time.Now().Add(after.Keep)

	b := r.broadcast(h.Owner, r.timeout(), func(n *nodeState) (result reply) {
		result.othersWait, result.err = n.Release(ctx, h, remainder(after, keepUntil))
		return result
	})
	held, lost, err := b.awaitMajority()

	// Some nodes that had the hold did not reply, but the key is free at a majority without them.
	freeAtMajority := held > 0 && held+lost >= r.quorum
	if isUnavailable(err) && freeAtMajority && !completes {
		err = nil
	}
	if isUnavailable(err) {
		return b.othersWait, err
	}

	released := err == nil
	needsRetry := func(nodeErr error) bool {
		// A node without the hold must still store a completion. And after a lost reply, the
		// Acquire may reach it later than this release.
		lackedHold := released && nodeErr != nil && !errors.Is(nodeErr, driver.ErrResultDropped)
		mustRepeat := lackedHold && (completes || r.lostReplyRecently())
		return isUnavailable(nodeErr) || mustRepeat
	}
	retry := releaseRetry{hold: h, after: after, keepUntil: keepUntil, replies: 2}
	if released && completes {
		// A rival that holds one of the other nodes cannot win any more. It rolls back when its vote
		// has ended, which takes at most TripLimit.
		retry.after.Late = true
		retry.awaitRivalUntil = time.Now().Add(min(driver.TripLimit, time.Until(keepUntil)))
	}
	b.followUp(needsRetry, func(n *nodeState, _ error) { n.retryRelease(ctx, retry) })

	if released && b.resultDropped {
		err = driver.ErrResultDropped
	}
	return b.othersWait, err
}

// remainder returns after with what is left of its Keep, because a node may be called much later
// than the others.
func remainder(after driver.After, keepUntil time.Time) driver.After {
	if after.Keep > 0 {
		after.Keep = max(time.Until(keepUntil), time.Millisecond)
	}
	return after
}

// lateRequestWindow is how long a request whose reply was lost may still reach its node.
const lateRequestWindow = time.Minute

// lostReplyRecently reports whether some node may still execute an Acquire that was given up.
func (r *RedLock) lostReplyRecently() bool {
	return time.Since(time.Unix(0, r.lastLostReply.Load())) < lateRequestWindow
}

const (
	// maxRetries bounds the releases that wait for one node. Further locks expire there with their
	// TTL, and further completions do not reach it.
	maxRetries = 1000
	// largeResult is the size above which a completion waits for a node no longer than a release.
	largeResult = 64 << 10

	minRetryBackoff, maxRetryBackoff = 50 * time.Millisecond, 10 * time.Second
)

// releaseRetry is a release that one node has yet to confirm. It runs in its owner's queue.
type releaseRetry struct {
	hold            driver.Hold
	after           driver.After
	keepUntil       time.Time
	awaitRivalUntil time.Time // zero unless a majority has stored the completion
	replies         int       // how many more are needed

	// These are set by retryRelease.
	node     *nodeState
	giveUpAt time.Time
	backoff  time.Duration
}

// retryRelease repeats a release until the node has replied r.replies times. Two replies are needed
// if an abandoned Acquire may arrive after the first. Before r.awaitRivalUntil, ErrTaken does not
// count as the last one. It gives up when the hold and its completion have expired, or when another
// call is made for the owner.
func (n *nodeState) retryRelease(ctx context.Context, r releaseRetry) {
	r.node, r.backoff = n, minRetryBackoff
	r.giveUpAt = time.Now().Add(min(r.hold.TTL+driver.TripLimit, lateRequestWindow))
	if r.keepUntil.After(r.giveUpAt) && len(r.after.Result) <= largeResult {
		r.giveUpAt = r.keepUntil
	}

	r.attempt(ctx)
}

func (r *releaseRetry) attempt(ctx context.Context) {
	if !r.node.isSaturated() {
		sent := time.Now()
		_, err := r.node.Release(ctx, r.hold, remainder(r.after, r.keepUntil))
		r.node.observe(err)

		awaitsRival := r.replies == 1 && errors.Is(err, driver.ErrTaken) && sent.Before(r.awaitRivalUntil)
		if !isUnavailable(err) && !awaitsRival {
			r.replies--
		}
	}

	if r.replies > 0 && time.Now().Before(r.giveUpAt) {
		r.schedule()
	}
}

func (r *releaseRetry) schedule() {
	n, owner := r.node, r.hold.Owner
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.queues[owner]) > 0 || len(n.retries) >= maxRetries {
		return
	}

	var timer *time.Timer
	timer = time.AfterFunc(r.backoff, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.retries[owner] != timer {
			return // cancelled by another call just now
		}

		delete(n.retries, owner)
		n.enqueueLocked(owner, func() { r.attempt(context.Background()) }) // the caller's request is long over
	})
	n.retries[owner] = timer
	r.backoff = min(2*r.backoff, maxRetryBackoff)
}
