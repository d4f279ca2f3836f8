// Package schedule multiplexes many deadlines onto one timer. A timer for each would cost about
// 1 µs, which is a quarter of the time of a lock that is handed off.
package schedule

import (
	"container/heap"
	"time"
)

// Schedule is a set of items, each with a due time. It is not safe for concurrent use.
type Schedule[T Item] struct {
	now     func() time.Time
	epoch   time.Time
	entries entryHeap[T]
	timer   *time.Timer
	firesAt time.Duration // since epoch; 0 if the timer is not set
}

// Item is a type that embeds a [Place].
type Item interface{ place() *Place }

// Place is an item's position in its schedule, counted from 1. It is 0 if the item is not scheduled.
type Place int32

func (p *Place) place() *Place { return p }

// New returns a schedule that uses the clock now. When an item is due, it calls onDue on a new
// goroutine. onDue must call [Schedule.Next] until that reports false.
func New[T Item](now func() time.Time, onDue func()) *Schedule[T] {
	s := &Schedule[T]{now: now, epoch: now(), timer: time.AfterFunc(time.Hour, onDue)}
	s.timer.Stop() // until there is an item
	return s
}

// When returns the due time of item, and whether it is scheduled.
func (s *Schedule[T]) When(item T) (at time.Time, ok bool) {
	if place := *item.place(); place > 0 {
		return s.epoch.Add(s.entries[place-1].at), true
	}
	return at, false
}

// Set schedules item for the given time, replacing any earlier setting.
func (s *Schedule[T]) Set(item T, at time.Time) {
	place := item.place()
	if *place == 0 {
		s.entries.Push(item)
	}
	s.entries[*place-1].at = at.Sub(s.epoch)
	heap.Fix(&s.entries, int(*place-1))
	s.armTimer()
}

// Remove removes item if it is scheduled.
func (s *Schedule[T]) Remove(item T) {
	if place := *item.place(); place > 0 {
		heap.Remove(&s.entries, int(place-1))
	}
}

// Items returns all scheduled items, in no particular order.
func (s *Schedule[T]) Items() []T {
	items := make([]T, len(s.entries))
	for i, e := range s.entries {
		items[i] = e.item
	}
	return items
}

// Next removes and returns an item that is due. It reports false if there is none.
func (s *Schedule[T]) Next() (item T, ok bool) {
	if len(s.entries) > 0 && s.entries[0].at <= s.now().Sub(s.epoch) {
		return heap.Pop(&s.entries).(T), true
	}
	s.firesAt = 0
	s.armTimer()
	return item, false
}

// StopIfEmpty stops the timer of an empty schedule, which would otherwise keep onDue reachable
// until it fires. The schedule remains usable.
func (s *Schedule[T]) StopIfEmpty() {
	if len(s.entries) == 0 {
		s.timer.Stop()
		s.firesAt = 0
	}
}

// armTimer sets the timer for the earliest item, unless it will fire before that. A timer that
// finds nothing to do costs less than one that is reset for every item.
func (s *Schedule[T]) armTimer() {
	if len(s.entries) == 0 || s.firesAt != 0 && s.entries[0].at >= s.firesAt {
		return
	}
	s.firesAt = s.entries[0].at
	s.timer.Reset(s.firesAt - s.now().Sub(s.epoch))
}

// entryHeap orders entries by due time. The time is stored in the entry, because following a
// pointer to each of 10,000 items would dominate the cost.
type entryHeap[T Item] []entry[T]

type entry[T Item] struct {
	at    time.Duration // since the schedule's epoch
	place *Place
	item  T
}

func (h entryHeap[T]) Len() int           { return len(h) }
func (h entryHeap[T]) Less(i, j int) bool { return h[i].at < h[j].at }

func (h entryHeap[T]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	*h[i].place, *h[j].place = Place(i+1), Place(j+1)
}

func (h *entryHeap[T]) Push(item any) {
	place := item.(T).place()
	*h = append(*h, entry[T]{place: place, item: item.(T)})
	*place = Place(len(*h))
}

func (h *entryHeap[T]) Pop() any {
	last := len(*h) - 1
	item := (*h)[last].item
	clear((*h)[last:]) // so that the item can be collected
	*h = (*h)[:last]
	if cap(*h) > 1024 && len(*h) < cap(*h)/8 { // give the memory of a burst back
		*h = append(entryHeap[T](nil), *h...)
	}
	*item.place() = 0
	return item
}
