// Package schedule knows what is due when, with one timer for all. A timer each takes 1 µs, a quarter of a lock that is handed on.
package schedule

import (
	"container/heap"
	"time"
)

// Schedule has items of one kind. Its user locks it.
type Schedule[T Item] struct {
	now   func() time.Time
	began time.Time
	items items[T]
	timer *time.Timer
	next  time.Duration // when the timer fires; 0: it does not
}

// Item embeds a Place.
type Item interface{ its() *Place }

// Place is where an item stands in its schedule, from 1 on; 0: it is not there.
type Place int32

func (p *Place) its() *Place { return p }

// New returns a schedule by the clock now. When something is due it calls ring, which then takes it out with Next.
func New[T Item](now func() time.Time, ring func()) *Schedule[T] {
	s := &Schedule[T]{now: now, began: now(), timer: time.AfterFunc(time.Hour, ring)}
	s.timer.Stop() // until arm sets it
	return s
}

// When tells whether the item is in the schedule, and when it is due.
func (s *Schedule[T]) When(it T) (at time.Time, ok bool) {
	if place := *it.its(); place > 0 {
		return s.began.Add(s.items[place-1].at), true
	}
	return at, false
}

// Set has it be due at a time, and then no longer at another.
func (s *Schedule[T]) Set(it T, at time.Time) {
	place := it.its()
	if *place == 0 {
		s.items.Push(it)
	}
	s.items[*place-1].at = at.Sub(s.began)
	heap.Fix(&s.items, int(*place-1))
	s.arm()
}

// Remove takes it out, if it is there.
func (s *Schedule[T]) Remove(it T) {
	if place := *it.its(); place > 0 {
		heap.Remove(&s.items, int(place-1))
	}
}

// Next takes out an item that is due. False: there is none any more.
func (s *Schedule[T]) Next() (it T, ok bool) {
	if len(s.items) > 0 && s.items[0].at <= s.now().Sub(s.began) {
		return heap.Pop(&s.items).(T), true
	}
	s.next = 0
	s.arm()
	return it, false
}

// arm sets the timer for the earliest, unless it fires before: a timer that finds nothing to do costs less than one that is set
// anew for each item.
func (s *Schedule[T]) arm() {
	if len(s.items) == 0 || s.next != 0 && s.items[0].at >= s.next {
		return
	}
	s.next = s.items[0].at
	s.timer.Reset(s.next - s.now().Sub(s.began))
}

// items is a heap: the earliest first. All that sorting needs stands in it, for to look into 10,000 items takes longer than all else.
type items[T Item] []dated[T]

type dated[T Item] struct {
	at    time.Duration // since the schedule began
	place *Place
	it    T
}

func (s items[T]) Len() int           { return len(s) }
func (s items[T]) Less(i, j int) bool { return s[i].at < s[j].at }
func (s items[T]) Swap(i, j int) {
	s[i], s[j] = s[j], s[i]
	*s[i].place, *s[j].place = Place(i+1), Place(j+1)
}

func (s *items[T]) Push(it any) {
	place := it.(T).its()
	*s = append(*s, dated[T]{place: place, it: it.(T)})
	*place = Place(len(*s))
}

func (s *items[T]) Pop() any {
	last := len(*s) - 1
	it := (*s)[last].it
	clear((*s)[last:]) // or its memory stays
	*s = (*s)[:last]
	*it.its() = 0
	return it
}
