package fallback

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/sony/gobreaker/v2"

	"github.com/latchkit/latchkit/core/driver"
)

// Degradation describes a lease that is held without the backend. See [WithOnDegraded].
type Degradation struct {
	What Crossing
	Key  string // including the prefix
	Node string // the backend's name for the key's server; "" if there is only one
	At   time.Time
	// Missed is the number of events dropped before this one because the callback was too slow.
	Missed int
}

// Crossing says how a lease became degraded.
type Crossing uint8

const (
	// Granted means that the lease was acquired locally, during an outage.
	Granted Crossing = iota + 1
	// CarriedOver means that the backend granted the lease and the fallback now renews it locally,
	// or acquires it again because the backend has lost it in an outage.
	CarriedOver
	// TakenElsewhere means that another process or engine held the key when the backend recovered.
	// The local lease is lost; until then both held the key.
	TakenElsewhere
)

// String returns "granted", "carried over" or "taken elsewhere".
func (c Crossing) String() string {
	switch c {
	case Granted:
		return "granted"
	case CarriedOver:
		return "carried over"
	case TakenElsewhere:
		return "taken elsewhere"
	}
	return "unknown"
}

// subscriber is an engine that receives events. It lets go of the engine when the subscription is
// cancelled, because a wrapped [driver.Reporter] keeps its receivers for ever.
type subscriber struct {
	notify atomic.Pointer[func(event any)] // nil once cancelled
}

// Report implements [driver.Reporter]. It is [Backend.Subscribe] without a way to cancel.
func (b *Backend) Report(notify func(event any)) { b.Subscribe(notify) }

// Subscribe implements [driver.Subscriber]. It delivers the current state of each breaker, and then
// every event until cancel is called.
func (b *Backend) Subscribe(notify func(event any)) (cancel func()) {
	s := &subscriber{}
	s.notify.Store(&notify)
	cancelRemote := b.subscribeRemote(func(event any) { b.deliver(s, event) })

	// Most backends have one node. Create it now, so that its state is known before the first lock.
	name := b.Node(driver.Key{Name: "any"})
	b.mu.Lock()
	defer b.mu.Unlock()
	b.nodeLocked(name)

	for _, n := range b.nodes {
		b.deliver(s, n.eventLocked("", n.breakerState()))
	}
	b.subscribers = append(b.subscribers, s)
	b.openEngines++

	return func() {
		s.notify.Store(nil)
		cancelRemote()

		b.mu.Lock()
		defer b.mu.Unlock()
		b.subscribers = slices.DeleteFunc(b.subscribers, func(other *subscriber) bool { return other == s })
	}
}

// subscribeRemote subscribes to the events of the wrapped backend, if it has any.
func (b *Backend) subscribeRemote(notify func(event any)) (cancel func()) {
	switch remote := b.remote.(type) {
	case driver.Subscriber:
		return remote.Subscribe(notify)
	case driver.Reporter:
		remote.Report(notify)
	}
	return func() {}
}

// notifyLocked queues event for every engine.
func (b *Backend) notifyLocked(event any) {
	for _, s := range b.subscribers {
		b.deliver(s, event)
	}
}

func (b *Backend) deliver(s *subscriber, event any) {
	b.engineEvents.add(func() {
		if notify := s.notify.Load(); notify != nil {
			b.guard.Call("event subscriber", func() { (*notify)(event) })
		}
	})
}

func (n *node) eventLocked(from string, to gobreaker.State) driver.BreakerEvent {
	event := driver.BreakerEvent{Backend: n.backend.Name(), Node: n.name, From: from, To: to.String(), At: time.Now()}
	if to != gobreaker.StateClosed {
		event.Err = n.lastFailure
	}
	return event
}

// maxQueuedDegradations bounds the events that wait for a slow WithOnDegraded callback.
const maxQueuedDegradations = 1024

// reportDegradedLocked queues a call of the WithOnDegraded callback.
func (b *Backend) reportDegradedLocked(what Crossing, n *node, key driver.Key) {
	if what == Granted {
		n.localGrants++
	}

	fn := b.settings.onDegraded
	if fn == nil {
		return
	}
	if b.degradations.len() >= maxQueuedDegradations {
		b.missed++
		return
	}

	d := Degradation{What: what, Key: key.String(), Node: n.name, At: time.Now(), Missed: b.missed}
	b.missed = 0
	b.degradations.add(func() { b.guard.Call("WithOnDegraded", func() { fn(d) }) })
}
