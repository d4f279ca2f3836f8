package core

import (
	"iter"
	"slices"
)

// maxWaiters limits the wait queue of one key in one process. The end of a longer queue would be
// served too late to be useful.
const maxWaiters = 16384

// maxFairTickets limits the fair waiters of one key that this process keeps in the backend's queue.
// Each costs three calls a second, and 10,000 of them would saturate a Redis server.
const maxFairTickets = 1024

// waiterClass says how a waiter is ordered.
type waiterClass uint8

const (
	// Ordinary waiters are served in their local order of arrival. Usually only the first calls the
	// backend, so that hundreds of waiters cost nothing while they sleep.
	classOrdinary waiterClass = iota

	// Fair waiters are ordered by the backend, so each of them makes its own calls.
	classFair

	// Fair waiters beyond maxFairTickets sleep, and become fair waiters in their order of arrival.
	classBacklog
)

// waitQueue holds the local waiters of one key. It is guarded by Locks.mu.
type waitQueue struct {
	ordinary list[waiter]
	index    *queueIndex // nil until a waiter has slept or a fair one has arrived
	lastSeq  uint64
	size     int32
}

// queueIndex is the part of a waitQueue that an uncontended key does not need.
type queueIndex struct {
	fair, backlog list[waiter]
	fairCount     int
	groups        []*waiterGroup // usually one; a key has few different limits
	fairTickets   map[string]*waiter
}

// waiterGroup consists of the waiters with the same class and limit that have slept at least once.
type waiterGroup struct {
	class    waiterClass
	limit    int
	size     int
	sleepers minHeap[*waiter] // the members that are sleeping now, earliest arrival first
}

// queueEntry is a waiter's position in a waitQueue.
type queueEntry struct {
	node         listNode[waiter]
	seq          uint64       // the order of arrival
	group        *waiterGroup // nil until it has slept
	sleeperIndex int32        // in group.sleepers
	class        waiterClass
}

func (w *waiter) before(other *waiter) bool { return w.seq < other.seq }
func (w *waiter) heapIndex() *int32         { return &w.sleeperIndex }

// first returns the first ordinary waiter, or nil.
func (q *waitQueue) first() *waiter { return q.ordinary.front() }

// all iterates over the waiters of one class in their order of arrival.
func (q *waitQueue) all(class waiterClass) iter.Seq[*waiter] {
	if class != classOrdinary && q.index == nil {
		return new(list[waiter]).all()
	}
	return q.listOf(class).all()
}

func (q *waitQueue) listOf(class waiterClass) *list[waiter] {
	switch class {
	case classFair:
		return &q.index.fair
	case classBacklog:
		return &q.index.backlog
	default:
		return &q.ordinary
	}
}

func (q *waitQueue) add(w *waiter) {
	switch {
	case !w.Fair:
		w.class = classOrdinary
	case q.ensureIndex().fairCount < maxFairTickets:
		w.class = classFair
		q.index.fairCount++
	default:
		w.class = classBacklog
	}
	q.size++
	q.pushBack(w)
}

func (q *waitQueue) pushBack(w *waiter) {
	q.lastSeq++
	w.seq = q.lastSeq
	q.listOf(w.class).pushBack(&w.node, w)
}

// moveToBack treats w, which must not be sleeping, as if it had just arrived.
func (q *waitQueue) moveToBack(w *waiter) {
	q.listOf(w.class).remove(&w.node)
	q.pushBack(w)
}

func (q *waitQueue) remove(w *waiter) {
	q.markAttempting(w)
	q.listOf(w.class).remove(&w.node)
	q.size--

	if w.class == classFair {
		q.index.fairCount--
	}
	if w.Fair {
		delete(q.index.fairTickets, w.Turn)
	}
	if g := w.group; g != nil {
		w.group = nil
		if g.size--; g.size == 0 {
			q.index.groups = slices.DeleteFunc(q.index.groups, func(other *waiterGroup) bool { return other == g })
		}
	}
}

func (q *waitQueue) ensureIndex() *queueIndex {
	if q.index == nil {
		q.index = &queueIndex{}
	}
	return q.index
}

func (q *waitQueue) groups() []*waiterGroup {
	if q.index == nil {
		return nil
	}
	return q.index.groups
}

// markSleeping changes w's state to sleeping.
func (q *waitQueue) markSleeping(w *waiter) {
	if w.group == nil {
		w.group = q.groupFor(w)
		w.group.size++
	}
	w.group.sleepers.add(w)
	w.state = sleeping
}

// markAttempting changes w's state to attempting.
func (q *waitQueue) markAttempting(w *waiter) {
	if w.state == sleeping {
		w.group.sleepers.remove(w)
		w.state = attempting
	}
}

func (q *waitQueue) groupFor(w *waiter) *waiterGroup {
	index := q.ensureIndex()
	for _, g := range index.groups {
		if g.class == w.class && g.limit == w.Limit {
			return g
		}
	}

	g := &waiterGroup{class: w.class, limit: w.Limit}
	index.groups = append(index.groups, g)
	return g
}

// oldestSleeper returns the sleeping waiter that arrived first among the matching groups, or nil.
func (q *waitQueue) oldestSleeper(matches func(*waiterGroup) bool) *waiter {
	var oldest *waiter
	for _, g := range q.groups() {
		if len(g.sleepers) == 0 || !matches(g) {
			continue
		}
		if oldest == nil || g.sleepers[0].before(oldest) {
			oldest = g.sleepers[0]
		}
	}
	return oldest
}

// hasWaitedWithLimit reports whether an ordinary waiter with at least this limit has had to wait.
func (q *waitQueue) hasWaitedWithLimit(limit int) bool {
	return slices.ContainsFunc(q.groups(), func(g *waiterGroup) bool { return g.class == classOrdinary && g.limit >= limit })
}

// indexTicket makes a fair waiter findable by its ticket.
func (q *waitQueue) indexTicket(w *waiter) {
	if !w.Fair {
		return
	}
	index := q.ensureIndex()
	if index.fairTickets == nil {
		index.fairTickets = map[string]*waiter{}
	}
	index.fairTickets[w.Turn] = w
}

// fairWaiter returns the fair waiter that has the ticket, or nil.
func (q *waitQueue) fairWaiter(ticket string) *waiter {
	if q.index == nil {
		return nil
	}
	return q.index.fairTickets[ticket]
}
