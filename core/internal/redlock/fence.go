package redlock

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// apart is by how much the clocks of the nodes may differ, and one may answer later than another, without costing a trip.
const apart = 250 * time.Millisecond

// fence returns the fence of a hold that was granted with these votes.
//
// A node grants its clock in µs, or one more than the greatest fence that it knows. The greatest of a majority's is the hold's, for
// one of them has granted the hold before, or was told its fence by the release. It has to be known to a majority in its turn
// before one of those nodes can grant the next. Mostly that is so by itself: the release and each renewal tell it, and without
// either a node's clock has gone on by the TTL. Where the clocks are too far apart for that, the nodes are told now.
//
// The next reader waits neither for a release nor for the TTL. So a reader's fence is handed out only when the clocks have passed it, or
// the nodes were told. Two who come at once do not get the same, since no two nodes grant a reader the same: see Redis.
//
// A node that loses its memory loses the fences as well. Its quarantine makes up for that, unless another's clock is ahead by more.
func (r *RedLock) fence(ctx context.Context, h driver.Hold, v *votes) (fence int64, ahead bool, err error) {
	fence = slices.Max(v.fences)
	least, lag := slices.Min(v.fences), min(apart, h.TTL/2).Microseconds()
	r.mu.Lock()
	if fence <= r.fenced && r.fenced < least+lag && h.Kind == driver.Exclusive {
		fence = r.fenced + 1 // a hold that was deleted has told no node, and the engine takes that with the greater fence for the later
	}
	r.fenced = max(r.fenced, fence)
	r.mu.Unlock()
	if slowest, _ := r.clocks(); fence > slowest+lag {
		lag, ahead = 0, true // a node's clock may not catch up with it in time, as after a ForceRelease
	}
	if least+lag >= fence && h.Kind == driver.Exclusive { // a release tells them, or their clocks pass it before the hold runs out
		return fence, ahead, nil
	}
	if h.Kind == driver.Shared && v.awaitClocks(fence) {
		return fence, ahead, nil
	}
	h.Fence = fence
	err = r.extend(ctx, h)
	if errors.Is(err, driver.ErrLost) { // a ForceRelease has just taken it
		err = &driver.NotAcquiredError{Key: h.Key.Name, RetryAfter: r.timeout}
	}
	return fence, ahead, err
}

// awaitClocks waits until the clocks of the nodes that have granted the hold have passed fence, unless another trip would be faster. Where
// they agree it is hardly a wait, and it cannot fail: with a trip each, 300 readers at once overran the nodes' timeout on a busy machine.
func (v *votes) awaitClocks(fence int64) (passed bool) {
	trip, behind := time.Since(v.began), time.Duration(fence-v.slowest)*time.Microsecond
	wait := behind + behind/100 - trip // they may be slower than ours by 1 %
	if wait > trip {
		return false
	}
	time.Sleep(wait)
	return true
}

// clocks returns what the node says that is most behind, and the one that is most ahead. They may have drifted since they were last
// looked at. A node that was never reached has no say: it has not granted anything here either.
func (r *RedLock) clocks() (slowest, fastest int64) {
	offsets := make([]int64, 0, mostNodes)
	for _, m := range r.nodes {
		if m.known.Load() {
			offsets = append(offsets, m.offset.Load())
		}
	}
	if len(offsets) == 0 {
		offsets = append(offsets, 0)
	}
	now := time.Now()
	return now.Add(time.Duration(slices.Min(offsets))).UnixMicro(), now.Add(time.Duration(slices.Max(offsets))).UnixMicro()
}
