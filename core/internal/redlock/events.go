package redlock

import (
	"slices"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// Report implements [driver.Reporter]. It is [RedLock.Subscribe] without a way to cancel.
func (r *RedLock) Report(notify func(event any)) { r.Subscribe(notify) }

// Subscribe implements [driver.Subscriber]. The events are the nodes' clock offsets after each probe.
func (r *RedLock) Subscribe(notify func(event any)) (cancel func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.subscribers = append(slices.Clip(r.subscribers), &notify)

	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.subscribers = slices.DeleteFunc(slices.Clone(r.subscribers), func(other *func(any)) bool { return other == &notify })
	}
}

// reportClocks sends the nodes' clock offsets to the subscribers. It skips them while the previous
// report is blocked, because a subscriber may run user code.
func (r *RedLock) reportClocks() {
	if !r.reporting.CompareAndSwap(false, true) {
		return
	}
	defer r.reporting.Store(false)

	r.mu.Lock()
	subscribers := r.subscribers
	r.mu.Unlock()

	for _, n := range r.nodes {
		if !n.identified.Load() {
			continue
		}
		for _, notify := range subscribers {
			(*notify)(driver.ClockOffset{Backend: r.Name(), Node: n.Name(), Offset: time.Duration(n.clockOffset.Load())})
		}
	}
}
