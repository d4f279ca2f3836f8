package redlock

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// Inspect implements [driver.Inspector]. It returns what a majority reports, or would report if
// the nodes that did not reply agreed.
func (r *RedLock) Inspect(ctx context.Context, key driver.Key) (driver.Info, error) {
	info := driver.Info{Key: key.Name, Backend: r.Name()}
	if r.configErr != nil {
		return info, r.configErr
	}

	b := r.broadcast(driver.NewOwner(), r.timeout(), func(n *nodeState) (result reply) {
		result.details = &details{}
		if result.memory, result.err = n.Recall(ctx); result.err == nil {
			result.info, result.err = n.Inspect(ctx, key)
		}
		return result
	})
	replies := b.waitAll()

	var waiters []int
	for i, reply := range replies {
		info.Nodes = append(info.Nodes, driver.NodeInfo{
			Name:        r.nodes[i].Name(),
			Err:         reply.err,
			Holds:       reply.info.Held,
			Quarantined: reply.memory.Quarantine,
			Offset:      time.Duration(r.nodes[i].clockOffset.Load()),
		})
		if reply.err == nil {
			waiters = append(waiters, reply.info.Waiters)
		}
	}

	failed := len(r.nodes) - len(waiters)
	needed := r.quorum - failed
	if needed <= 0 {
		return info, b.noMajorityError()
	}

	slices.Sort(waiters)
	info.Waiters = waiters[len(waiters)-needed]
	info.Line = mergeWaiters(replies, needed)
	mergeHolders(&info, replies, needed)
	return info, nil
}

// mergeHolders adds to info the holders that at least needed nodes report.
func mergeHolders(info *driver.Info, replies []reply, needed int) {
	type holderID struct {
		note      string // begins with the holder's signature
		completed bool
	}

	counts := map[holderID]int{}
	for _, reply := range replies {
		seen := reply.info
		for _, h := range seen.Holders {
			id := holderID{h.Note, seen.Completed}
			counts[id]++
			if counts[id] != needed {
				continue
			}

			h.Fence = 0 // each node knows only its own proposal
			h.Note = withoutSignature(h.Note)
			info.Holders = append(info.Holders, h)
			info.Kind, info.Held, info.Foreign = seen.Kind, seen.Held, seen.Foreign
			info.Completed, info.Answer = seen.Completed, seen.Answer
		}
	}
}

// mergeWaiters returns the first of the waiters that at least needed nodes report.
func mergeWaiters(replies []reply, needed int) (waiters []driver.Waiter) {
	counts := map[driver.Waiter]int{}
	for _, reply := range replies {
		for _, w := range reply.info.Line {
			counts[w]++
			if counts[w] == needed {
				waiters = append(waiters, w)
			}
		}
	}

	slices.SortFunc(waiters, func(a, b driver.Waiter) int { return a.Since.Compare(b.Since) }) // each node has its own order
	return waiters[:min(len(waiters), driver.MostInLine)]
}

// ForceRelease implements [driver.Inspector].
//
// It holds the key itself at each node that it has cleared, until all are cleared. Otherwise a
// renewal that the remaining nodes confirm would repair the hold at the cleared ones.
//
// Each node first receives an unused fencing token. The old holder may still be working, and the
// next holder's token must be larger than its.
func (r *RedLock) ForceRelease(ctx context.Context, key driver.Key) error {
	if r.configErr != nil {
		return r.configErr
	}

	timeout, deadline := r.timeout(), time.Now().Add(driver.TripLimit)
	placeholder := withSignature(driver.Hold{Key: key, Owner: driver.NewOwner(), TTL: 4 * timeout, Since: time.Now(), Label: "redlock"})
	_, fastest := r.clockRange()
	placeholder.Fence = fastest + min(2*time.Second, r.maxTTL).Microseconds() // a quarantine must outlast the lead

	var cleared atomic.Int32
	forced := r.broadcast(placeholder.Owner, timeout, func(n *nodeState) reply {
		if _, err := n.Release(ctx, placeholder, driver.After{}); isUnavailable(err) { // delivers the token
			return reply{err: err}
		}
		if err := n.ForceRelease(ctx, key); err != nil {
			return reply{err: err}
		}

		cleared.Add(1)
		_, _ = n.Acquire(ctx, placeholder)
		return reply{}
	})
	forced.waitAll()

	r.broadcast(placeholder.Owner, min(timeout, time.Until(deadline)), func(n *nodeState) reply {
		_, err := n.Release(ctx, placeholder, driver.After{})
		return reply{err: err}
	}).waitAll()

	if int(cleared.Load()) < r.quorum {
		return forced.noMajorityError()
	}
	return nil
}
