package redlock

import (
	"errors"
	"slices"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// watch is one engine's interest in a key. It is woken only when the key may be free at a majority.
// An attempt that wins fewer nodes is rolled back, and each rollback is announced, so waiters would
// otherwise wake each other for as long as the key is held.
type watch struct {
	free map[*nodeState]announcement // the nodes that have not refused the key since they announced it
}

// announcement is a node's message that a key may be free.
type announcement struct {
	turn string // the waiter that is next at that node, or ""
	at   time.Time
}

// nextTurn returns the waiter that the most nodes have announced.
func (w *watch) nextTurn() (next string) {
	counts, highest := map[string]int{}, 0
	for _, a := range w.free {
		counts[a.turn]++
		if n := counts[a.turn]; n > highest || n == highest && a.turn < next {
			next, highest = a.turn, n
		}
	}
	return next
}

// Watch implements [driver.Backend].
func (r *RedLock) Watch(key driver.Key, wake func(turn string)) (stop func()) {
	w := &watch{free: map[*nodeState]announcement{}}
	r.mu.Lock()
	r.watches[key] = append(r.watches[key], w)
	r.mu.Unlock()

	var stops []func()
	for _, n := range r.nodes {
		stops = append(stops, n.Watch(key, func(turn string) {
			if next, majority := r.markFree(w, n, turn); majority {
				wake(next)
			}
		}))
	}

	return func() {
		for _, stop := range stops {
			stop()
		}

		r.mu.Lock()
		defer r.mu.Unlock()
		r.watches[key] = slices.DeleteFunc(r.watches[key], func(other *watch) bool { return other == w })
		if len(r.watches[key]) == 0 {
			delete(r.watches, key)
		}
	}
}

// markFree records a node's announcement, and reports whether the key may be free at a majority.
func (r *RedLock) markFree(w *watch, n *nodeState, turn string) (next string, majority bool) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if now := time.Now(); now.After(n.quarantinedUntil) {
		w.free[n] = announcement{turn, now}
	}
	return w.nextTurn(), len(w.free) >= r.quorum
}

// markNotFree records that n failed a request for key with err. An announcement that came after
// the request was sent may be newer than the failure, so it stays.
func (r *RedLock) markNotFree(key driver.Key, n *nodeState, sent time.Time, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	var quarantine *driver.QuarantineError
	if errors.As(err, &quarantine) {
		n.quarantinedUntil = time.Now().Add(quarantine.RetryAfter)
	}
	for _, w := range r.watches[key] {
		if w.free[n].at.Before(sent) {
			delete(w.free, n)
		}
	}
}
