package redlock

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// Inspect implements driver.Inspector. It tells what a majority says, or would if the silent nodes said so too.
func (r *RedLock) Inspect(ctx context.Context, key driver.Key) (driver.Info, error) {
	info := driver.Info{Key: key.Name, Backend: r.Name()}
	if r.invalid != nil {
		return info, r.invalid
	}
	q := r.ask(driver.NewOwner(), r.timeout, func(m *member) (a answer) {
		a.report = &report{}
		if a.memory, a.err = m.Recall(ctx); a.err == nil {
			a.info, a.err = m.Inspect(ctx, key)
		}
		return a
	})
	var waiters []int
	answers := q.all()
	for i, a := range answers {
		info.Nodes = append(info.Nodes, driver.NodeInfo{Name: r.nodes[i].Name(), Err: a.err, Holds: a.info.Held,
			Quarantined: a.memory.Quarantine, Offset: time.Duration(r.nodes[i].offset.Load())})
		if a.err != nil {
			continue
		}
		waiters = append(waiters, a.info.Waiters)
	}
	needed := len(waiters) - (len(r.nodes) - r.quorum)
	if needed <= 0 {
		return info, q.unavailable()
	}
	slices.Sort(waiters)
	info.Waiters = waiters[len(waiters)-needed]
	type holder struct {
		note      string // it begins with who he is
		completed bool
	}
	holders, places := map[holder]int{}, map[driver.Waiter]int{}
	for _, a := range answers {
		for _, h := range a.info.Holders {
			id := holder{h.Note, a.info.Completed}
			if holders[id]++; holders[id] == needed {
				h.Fence = 0 // each node has its own
				h.Note = h.Note[len(signature(h.Note)):]
				info.Holders = append(info.Holders, h)
				info.Kind, info.Held, info.Completed, info.Answer, info.Foreign = a.info.Kind, a.info.Held, a.info.Completed, a.info.Answer, a.info.Foreign
			}
		}
		for _, w := range a.info.Line {
			if places[w]++; places[w] == needed {
				info.Line = append(info.Line, w)
			}
		}
	}
	slices.SortFunc(info.Line, func(a, b driver.Waiter) int { return a.Since.Compare(b.Since) }) // each node has an order of its own
	info.Line = info.Line[:min(len(info.Line), driver.MostInLine)]
	return info, nil
}

// ForceRelease implements driver.Inspector. The key is taken for a moment, from each node that has let go of it until all have. Else
// a renewal could bring the hold back to the nodes that have been told, by the word of those that have not.
//
// Before it lets go a node is told a fence that nobody has had: who is forced out may still be at work, and the next holder's is to be
// greater.
func (r *RedLock) ForceRelease(ctx context.Context, key driver.Key) error {
	if r.invalid != nil {
		return r.invalid
	}
	h := signed(driver.Hold{Key: key, Owner: driver.NewOwner(), TTL: 4 * r.timeout, Since: time.Now(), Label: "redlock"})
	_, fastest := r.clocks()
	h.Fence = fastest + min(2*time.Second, r.maxTTL).Microseconds() // a quarantine has to outlast it, for a node may forget it
	var done atomic.Int32
	forced := r.ask(h.Owner, r.timeout, func(m *member) (a answer) {
		if _, a.err = m.Release(ctx, h, driver.After{}); silent(a.err) {
			return a
		}
		if a.err = m.ForceRelease(ctx, key); a.err == nil {
			done.Add(1)
			_, _ = m.Acquire(ctx, h)
		}
		return a
	})
	forced.all()
	r.ask(h.Owner, r.timeout, func(m *member) (a answer) {
		_, a.err = m.Release(ctx, h, driver.After{})
		return a
	}).all()
	if int(done.Load()) < r.quorum {
		return forced.unavailable()
	}
	return nil
}
