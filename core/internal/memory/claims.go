package memory

import (
	"container/heap"
	"container/list"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// claim is a hold, a place in a wait queue, or a completion. It ends at its deadline.
type claim struct {
	driver.Hold
	deadline time.Time
	result   []byte // the stored result of a completion

	id        string        // Owner for a holder, Turn for a waiter
	arrival   uint64        // grows with each claim that is added to a set
	heapIndex [2]int        // the positions in claimSet.heaps
	element   *list.Element // the position of a waiter in waitQueue.byKind
}

// The orders of claimSet.heaps.
const (
	earliestFirst = iota
	latestFirst
)

// maxUnindexed is the size up to which a claimSet is searched instead of indexed. Most keys have one
// holder, and a map for each would cost more than the lock itself.
const maxUnindexed = 8

// claimSet finds claims by id and by deadline in logarithmic time. The zero value is empty.
type claimSet struct {
	heaps    [2]deadlineHeap   // the same claims in both orders
	byID     map[string]*claim // nil until the set exceeds maxUnindexed
	arrivals uint64
}

// all returns the claims in no particular order. The slice is valid until the set changes.
func (s *claimSet) all() []*claim { return s.heaps[earliestFirst].claims }

func (s *claimSet) len() int { return len(s.all()) }

// first returns the claim that comes first in an order, or nil if the set is empty.
func (s *claimSet) first(order int) *claim {
	if s.len() == 0 {
		return nil
	}
	return s.heaps[order].claims[0]
}

// expired returns a claim whose deadline has passed, or nil.
func (s *claimSet) expired(now time.Time) *claim {
	if c := s.first(earliestFirst); c != nil && !now.Before(c.deadline) {
		return c
	}
	return nil
}

func (s *claimSet) find(id string) *claim {
	if s.byID != nil {
		return s.byID[id]
	}
	for _, c := range s.all() {
		if c.id == id {
			return c
		}
	}
	return nil
}

func (s *claimSet) add(c *claim) {
	s.arrivals++
	c.arrival = s.arrivals
	for order := range s.heaps {
		s.heaps[order].order = order
		heap.Push(&s.heaps[order], c)
	}

	switch {
	case s.byID != nil:
		s.byID[c.id] = c
	case s.len() > maxUnindexed:
		s.byID = make(map[string]*claim)
		for _, c := range s.all() {
			s.byID[c.id] = c
		}
	}
}

func (s *claimSet) remove(c *claim) {
	for order := range s.heaps {
		heap.Remove(&s.heaps[order], c.heapIndex[order])
	}
	delete(s.byID, c.id)
}

func (s *claimSet) setDeadline(c *claim, deadline time.Time) {
	c.deadline = deadline
	for order := range s.heaps {
		heap.Fix(&s.heaps[order], c.heapIndex[order])
	}
}

// deadlineHeap implements heap.Interface.
type deadlineHeap struct {
	order  int
	claims []*claim
}

func (h *deadlineHeap) Len() int { return len(h.claims) }

func (h *deadlineHeap) Less(i, j int) bool {
	if h.order == latestFirst {
		i, j = j, i
	}
	return h.claims[i].deadline.Before(h.claims[j].deadline)
}

func (h *deadlineHeap) Swap(i, j int) {
	h.claims[i], h.claims[j] = h.claims[j], h.claims[i]
	h.claims[i].heapIndex[h.order], h.claims[j].heapIndex[h.order] = i, j
}

func (h *deadlineHeap) Push(x any) {
	c := x.(*claim)
	c.heapIndex[h.order] = len(h.claims)
	h.claims = append(h.claims, c)
}

func (h *deadlineHeap) Pop() any {
	last := len(h.claims) - 1
	c := h.claims[last]
	h.claims[last], h.claims = nil, h.claims[:last]
	return c
}
