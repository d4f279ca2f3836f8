package redlock

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// maxSkew is how far the nodes' tokens may differ without costing a second round trip. They differ
// by the nodes' clock offsets and by the times at which the nodes executed the request.
const maxSkew = 250 * time.Millisecond

// chooseFence returns the fencing token of a hold that has won v.
//
// Each node proposes its clock in microseconds, or one more than the largest token that it knows.
// The hold gets the largest proposal. That exceeds the previous holder's token, provided that a
// majority had passed that token before it granted the key again.
//
// For an exclusive lock this usually needs no extra step. The release and each renewal carry the
// token, and without them the nodes' clocks have advanced by the TTL. If the clocks are too far
// apart for that, the token is sent to the nodes now.
//
// The next reader waits for neither a release nor the TTL. So a reader gets its token only once the
// clocks have passed it or the nodes have received it. Concurrent readers get different tokens,
// because no two nodes propose the same one to a reader (see [Redis]).
//
// A node that loses its data also loses its tokens. The quarantine makes up for that, unless
// another node's clock is ahead by more than the quarantine lasts.
func (r *RedLock) chooseFence(ctx context.Context, h driver.Hold, v *votes, deadline time.Time) (fence int64, ahead bool, err error) {
	fence = slices.Max(v.fences)
	lowest := slices.Min(v.fences)
	tolerance := min(maxSkew, h.TTL/2).Microseconds()
	exclusive := h.Kind == driver.Exclusive

	// If a key was deleted, no node has received its holder's token. The engine takes the hold with
	// the larger token for the newer one, so keep this process's tokens increasing.
	r.mu.Lock()
	if exclusive && fence <= r.maxFence && r.maxFence < lowest+tolerance {
		fence = r.maxFence + 1
	}
	r.maxFence = max(r.maxFence, fence)
	r.mu.Unlock()

	// Some clock may not reach the token in time, for example after a ForceRelease.
	if slowest, _ := r.clockRange(); fence > slowest+tolerance {
		tolerance, ahead = 0, true
	}

	if exclusive && fence <= lowest+tolerance {
		return fence, ahead, nil
	}
	if h.Kind == driver.Shared && v.awaitClocks(fence) {
		return fence, ahead, nil
	}

	h.Fence = fence
	err = r.extend(ctx, h, deadline)
	if errors.Is(err, driver.ErrLost) { // a ForceRelease came in between
		err = &driver.NotAcquiredError{Key: h.Key.Name, RetryAfter: r.nodeTimeout}
	}
	return fence, ahead, err
}

// awaitClocks waits until the clocks of the granting nodes have passed fence, and reports whether
// it did. It does not wait if another round trip would be faster. With clocks in sync the wait is
// negligible, and unlike a round trip it cannot time out under load.
func (v *votes) awaitClocks(fence int64) bool {
	roundTrip := time.Since(v.start)
	behind := time.Duration(fence-v.slowestClock) * time.Microsecond
	wait := behind + behind/100 - roundTrip // their clocks may run 1% slower than ours
	if wait > roundTrip {
		return false
	}

	time.Sleep(wait)
	return true
}

// clockRange estimates the slowest and the fastest of the nodes' clocks, in Unix microseconds, from
// the last probe. It ignores nodes that were never reached, because they have granted nothing to
// this process.
func (r *RedLock) clockRange() (slowest, fastest int64) {
	offsets := make([]time.Duration, 0, maxNodes)
	for _, n := range r.nodes {
		if n.identified.Load() {
			offsets = append(offsets, time.Duration(n.clockOffset.Load()))
		}
	}
	if len(offsets) == 0 {
		offsets = append(offsets, 0)
	}

	now := time.Now()
	return now.Add(slices.Min(offsets)).UnixMicro(), now.Add(slices.Max(offsets)).UnixMicro()
}
