package core

import (
	"container/heap"
	"iter"
)

// The containers in this file are intrusive: an element stores its own position. Removing it
// therefore needs no search, and adding it needs no allocation for a node.

// list is a doubly linked list. The zero value is empty.
type list[T any] struct{ head, tail *listNode[T] }

// listNode is the field with which an element joins one list.
type listNode[T any] struct {
	prev, next *listNode[T]
	element    *T
}

// isLinked reports whether n is in a list.
func (n *listNode[T]) isLinked() bool { return n.element != nil }

// front returns the first element, or nil.
func (l *list[T]) front() *T {
	if l.head == nil {
		return nil
	}
	return l.head.element
}

// back returns the last element, or nil.
func (l *list[T]) back() *T {
	if l.tail == nil {
		return nil
	}
	return l.tail.element
}

func (l *list[T]) pushBack(n *listNode[T], element *T) {
	*n = listNode[T]{prev: l.tail, element: element}
	if l.tail == nil {
		l.head = n
	} else {
		l.tail.next = n
	}
	l.tail = n
}

// remove unlinks n, which must be in the list.
func (l *list[T]) remove(n *listNode[T]) {
	if n.prev == nil {
		l.head = n.next
	} else {
		n.prev.next = n.next
	}
	if n.next == nil {
		l.tail = n.prev
	} else {
		n.next.prev = n.prev
	}
	*n = listNode[T]{}
}

// all iterates from front to back. The loop must not change the list.
func (l *list[T]) all() iter.Seq[*T] {
	return func(yield func(*T) bool) {
		for n := l.head; n != nil && yield(n.element); {
			n = n.next
		}
	}
}

// heapElement is an element of a minHeap.
type heapElement[T any] interface {
	before(other T) bool
	heapIndex() *int32
}

// minHeap is a binary heap with its smallest element at index 0. The methods with exported names
// are for container/heap.
type minHeap[T heapElement[T]] []T

func (h *minHeap[T]) add(element T)    { heap.Push(h, element) }
func (h *minHeap[T]) remove(element T) { heap.Remove(h, int(*element.heapIndex())) }

// reorder restores the order after element has changed.
func (h *minHeap[T]) reorder(element T) { heap.Fix(h, int(*element.heapIndex())) }

func (h minHeap[T]) Len() int           { return len(h) }
func (h minHeap[T]) Less(i, j int) bool { return h[i].before(h[j]) }

func (h minHeap[T]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	*h[i].heapIndex(), *h[j].heapIndex() = int32(i), int32(j)
}

func (h *minHeap[T]) Push(element any) {
	*element.(T).heapIndex() = int32(len(*h))
	*h = append(*h, element.(T))
}

func (h *minHeap[T]) Pop() any {
	last := len(*h) - 1
	element := (*h)[last]
	clear((*h)[last:])
	*h = (*h)[:last]
	return element
}
