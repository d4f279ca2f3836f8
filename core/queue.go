package core

import "slices"

// maxWaiters limits the wait queue of one key in one process. The end of a longer queue would be
// served too late to be useful.
const maxWaiters = 16384

// waitQueue holds the local waiters of one key. It is guarded by Locks.mu.
//
// Ordinary waiters are served in their local order of arrival. Usually only the first calls the
// backend, so that hundreds of waiters cost nothing while they sleep. Fair waiters are ordered by
// the backend, so each of them makes its own calls.
type waitQueue struct {
	ordinary list[waiter]
	fair     list[waiter]
	index    *queueIndex // nil until a waiter has parked or taken a fair ticket
	lastSeq  uint64
	size     int32
}

// queueIndex finds waiters without scanning the queue.
type queueIndex struct {
	groups      []*waiterGroup // usually one; a key has few different limits
	fairTickets map[string]*waiter
}

// waiterGroup consists of the waiters with the same fairness and limit that have parked at least
// once.
type waiterGroup struct {
	fair   bool
	limit  int
	size   int
	parked minHeap[*waiter] // the members that are parked now, earliest arrival first
}

// queueEntry is a waiter's position in a waitQueue.
type queueEntry struct {
	node        listNode[waiter]
	seq         uint64       // the order of arrival
	group       *waiterGroup // nil until it has parked
	parkedIndex int32        // in group.parked
}

func (w *waiter) before(other *waiter) bool { return w.seq < other.seq }
func (w *waiter) heapIndex() *int32         { return &w.parkedIndex }

// first returns the first ordinary waiter, or nil.
func (q *waitQueue) first() *waiter { return q.ordinary.front() }

func (q *waitQueue) listOf(w *waiter) *list[waiter] {
	if w.Fair {
		return &q.fair
	}
	return &q.ordinary
}

func (q *waitQueue) add(w *waiter) {
	q.size++
	q.lastSeq++
	w.seq = q.lastSeq
	q.listOf(w).pushBack(&w.node, w)
}

// moveToBack treats w, which must not be parked, as if it had just arrived.
func (q *waitQueue) moveToBack(w *waiter) {
	q.listOf(w).remove(&w.node)
	q.size--
	q.add(w)
}

func (q *waitQueue) remove(w *waiter) {
	q.unpark(w)
	q.listOf(w).remove(&w.node)
	q.size--

	if w.Fair && q.index != nil {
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

// park changes w's state to parked.
func (q *waitQueue) park(w *waiter) {
	if w.group == nil {
		w.group = q.groupFor(w)
		w.group.size++
	}
	w.group.parked.add(w)
	w.state = parked
}

// unpark changes w's state to attempting.
func (q *waitQueue) unpark(w *waiter) {
	if w.state == parked {
		w.group.parked.remove(w)
		w.state = attempting
	}
}

func (q *waitQueue) groupFor(w *waiter) *waiterGroup {
	index := q.ensureIndex()
	for _, g := range index.groups {
		if g.fair == w.Fair && g.limit == w.Limit {
			return g
		}
	}

	g := &waiterGroup{fair: w.Fair, limit: w.Limit}
	index.groups = append(index.groups, g)
	return g
}

// oldestParked returns the parked waiter that arrived first among the matching groups, or nil.
func (q *waitQueue) oldestParked(matches func(*waiterGroup) bool) *waiter {
	var oldest *waiter
	for _, g := range q.groups() {
		if len(g.parked) > 0 && matches(g) && (oldest == nil || g.parked[0].before(oldest)) {
			oldest = g.parked[0]
		}
	}
	return oldest
}

// hasWaitedWithLimit reports whether an ordinary waiter with at least this limit has had to wait.
func (q *waitQueue) hasWaitedWithLimit(limit int) bool {
	return slices.ContainsFunc(q.groups(), func(g *waiterGroup) bool { return !g.fair && g.limit >= limit })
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
