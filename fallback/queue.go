package fallback

import "sync"

// callQueue runs functions one after another, on a goroutine that holds no lock. The goroutine
// exists only while there is work. The zero value is ready to use.
type callQueue struct {
	mu    sync.Mutex
	calls []func() // the first one is running
}

// add queues fn. It does not block.
func (q *callQueue) add(fn func()) {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.calls = append(q.calls, fn)
	if len(q.calls) == 1 {
		go q.run(fn)
	}
}

func (q *callQueue) run(fn func()) {
	for ; fn != nil; fn = q.next() {
		fn()
	}
}

// next removes the function that has returned. It returns the following one, or nil.
func (q *callQueue) next() func() {
	q.mu.Lock()
	defer q.mu.Unlock()

	q.calls[0] = nil
	q.calls = q.calls[1:]
	if len(q.calls) == 0 {
		q.calls = nil
		return nil
	}
	return q.calls[0]
}

// len returns the number of functions that have not returned yet.
func (q *callQueue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.calls)
}

// flush waits until all functions that were queued before it have returned.
func (q *callQueue) flush() {
	done := make(chan struct{})
	q.add(func() { close(done) })
	<-done
}
