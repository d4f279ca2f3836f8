package memory

import (
	"cmp"
	"container/list"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

const (
	// heartbeatTimeout is how long a fair waiter may go without retrying before others pass it.
	heartbeatTimeout = time.Second

	// waiterTimeout is how long any waiter may go without retrying before it loses its place. One
	// that is not fair retries at least every 3 s.
	waiterTimeout = 5 * time.Second
)

var kinds = [...]driver.Kind{driver.Exclusive, driver.Shared, driver.Limited}

// waitQueue holds the waiters of one key. Each lock mode has its own list in order of arrival, so
// that a caller finds the first waiter of another mode without passing those of its own.
type waitQueue struct {
	claimSet
	byKind [len(kinds)]list.List // of *claim
}

// enqueue adds h at the end, or renews its place.
func (q *waitQueue) enqueue(h driver.Hold, deadline time.Time) {
	if w := q.find(h.Turn); w != nil {
		q.setDeadline(w, deadline)
		return
	}

	w := &claim{Hold: h, id: h.Turn, deadline: deadline}
	w.element = q.byKind[h.Kind].PushBack(w)
	q.add(w)
}

// dequeue removes the waiter with this turn, and reports whether there was one.
func (q *waitQueue) dequeue(turn string) bool {
	w := q.find(turn)
	if w != nil {
		q.byKind[w.Kind].Remove(w.element)
		q.remove(w)
	}
	return w != nil
}

// isLive reports whether later waiters must let w go first.
func isLive(w *claim, now time.Time) bool {
	lastSeen := w.deadline.Add(-waiterTimeout)
	return !w.Fair || now.Sub(lastSeen) < heartbeatTimeout
}

// inOrder yields the waiters of one lock mode in order of arrival.
func (q *waitQueue) inOrder(kind driver.Kind) iter.Seq[*claim] {
	return func(yield func(*claim) bool) {
		for e := q.byKind[kind].Front(); e != nil && yield(e.Value.(*claim)); e = e.Next() {
		}
	}
}

// liveBefore yields the live waiters of one lock mode that arrived before a time.
func (q *waitQueue) liveBefore(kind driver.Kind, arrival uint64, now time.Time) iter.Seq[*claim] {
	return func(yield func(*claim) bool) {
		for w := range q.inOrder(kind) {
			if w.arrival >= arrival || isLive(w, now) && !yield(w) {
				return
			}
		}
	}
}

// blocks reports whether h must let earlier waiters go first while the key has this many holders.
func (q *waitQueue) blocks(h driver.Hold, holders int, now time.Time) bool {
	if !h.Fair && h.Kind == driver.Exclusive {
		return false
	}

	arrival := uint64(math.MaxUint64)
	if own := q.find(h.Turn); own != nil {
		arrival = own.arrival
	}

	// Everybody yields to writers, which would starve otherwise. Fair callers yield to other modes.
	for _, kind := range kinds {
		if kind == driver.Exclusive || h.Fair && kind != h.Kind {
			for range q.liveBefore(kind, arrival, now) {
				return true
			}
		}
	}

	if h.Kind != driver.Limited || holders+q.byKind[driver.Limited].Len() < h.Limit {
		return false
	}

	// Earlier waiters take the free permits, unless their own limit excludes them.
	taken := holders
	for w := range q.liveBefore(driver.Limited, arrival, now) {
		if taken < w.Limit {
			taken++
		}
		if taken >= h.Limit {
			return true
		}
	}
	return false
}

// maxLimitChecks bounds the search for a waiter whose limit admits it. Callers of one key rarely
// disagree on the limit.
const maxLimitChecks = 16

// next returns the waiter to wake while the key has this many holders: the first live one, passing
// over those that their own limit excludes. It returns nil if there is none.
func (q *waitQueue) next(holders int, now time.Time) (first *claim) {
	for _, kind := range kinds {
		checked := 0
		for w := range q.liveBefore(kind, math.MaxUint64, now) {
			if checked++; kind == driver.Limited && w.Limit <= holders && checked < maxLimitChecks {
				continue
			}
			if first == nil || w.arrival < first.arrival {
				first = w
			}
			break
		}
	}
	return first
}

// head returns the first n waiters in order of arrival.
func (q *waitQueue) head(n int) []*claim {
	var waiters []*claim
	for _, kind := range kinds {
		end := len(waiters) + n
		for w := range q.inOrder(kind) {
			if len(waiters) == end {
				break
			}
			waiters = append(waiters, w)
		}
	}
	return byArrival(waiters)[:min(n, len(waiters))]
}

func byArrival(claims []*claim) []*claim {
	return slices.SortedFunc(slices.Values(claims), func(a, b *claim) int { return cmp.Compare(a.arrival, b.arrival) })
}
