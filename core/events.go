package core

import (
	"cmp"
	"sync/atomic"

	"github.com/latchkit/latchkit/core/driver"
)

// subscribe registers the engine for the backend's events, and returns the function that ends that.
func (locks *Locks) subscribe() (unsubscribe func()) {
	switch b := locks.backend.(type) {
	case driver.Subscriber:
		return b.Subscribe(locks.handleEvent)

	case driver.Reporter:
		// The backend keeps the function forever, so it must not keep a closed engine alive.
		var target atomic.Pointer[Locks]
		target.Store(locks)
		b.Report(func(event any) {
			if engine := target.Load(); engine != nil {
				engine.handleEvent(event)
			}
		})
		return func() { target.Store(nil) }
	}
	return func() {}
}

// handleEvent is called by the backend. It never waits for user code, because the backend's next
// event may be a lost lease.
func (locks *Locks) handleEvent(event any) {
	locks.mu.Lock()
	defer locks.unlock()

	switch e := event.(type) {
	case driver.Lost:
		if ks := locks.keys[e.Key]; ks != nil {
			ks.loseOwnerLocked(e)
		}

	case driver.Degraded:
		if ks := locks.keys[e.Key]; ks != nil {
			if h, ok := ks.findOwnerLocked(e.Owner).(*hold); ok {
				h.grant.Degraded = e.Reason
			}
		}

	case driver.Forgotten:
		if ks := locks.keys[e.Key]; ks != nil {
			if c, ok := ks.findOwnerLocked(e.Owner).(*completion); ok {
				c.forgetLocked()
			}
		}

	case driver.BreakerEvent:
		breaker := Breaker{Node: e.Node, State: e.To, Err: e.Err}
		if e.To != driver.BreakerClosed {
			breaker.Since = cmp.Or(locks.breakers[e.Node].Since, e.At)
		}
		locks.breakers[e.Node] = breaker
		if t, ok := locks.settings.tracer.(BreakerTracer); ok {
			locks.queueEventLocked(callback{"Tracer.Breaker", func() { t.Breaker(e) }})
		}

	case driver.ClockOffset:
		if t, ok := locks.settings.tracer.(ClockTracer); ok {
			locks.queueEventLocked(callback{"Tracer.ClockOffset", func() { t.ClockOffset(e.Backend, e.Node, e.Offset) }})
		}
	}
}

// maxQueuedEvents bounds the memory that a blocked Tracer costs. The oldest events are dropped.
const maxQueuedEvents = 1024

// eventQueue holds the backend's events until one goroutine has passed them to the Tracer, in order.
type eventQueue struct {
	pending    []callback
	delivering bool
}

func (locks *Locks) queueEventLocked(c callback) {
	q := &locks.backendEvents
	if len(q.pending) == maxQueuedEvents {
		q.pending = q.pending[1:]
	}
	q.pending = append(q.pending, c)

	if !q.delivering {
		q.delivering = true
		locks.notifyLocked(c.name, locks.deliverEvents)
	}
}

func (locks *Locks) deliverEvents() {
	for c, ok := locks.nextEvent(); ok; c, ok = locks.nextEvent() {
		locks.guard.Call(c.name, c.fn)
	}
}

// nextEvent removes the oldest event. If there is none, it ends the delivery and reports false.
func (locks *Locks) nextEvent() (callback, bool) {
	locks.mu.Lock()
	defer locks.unlock()
	q := &locks.backendEvents
	if len(q.pending) == 0 {
		*q = eventQueue{}
		return callback{}, false
	}

	c := q.pending[0]
	q.pending = q.pending[1:]
	return c, true
}
