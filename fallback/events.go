package fallback

import (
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
	// CarriedOver means that the backend granted the lease and the fallback now renews it locally.
	CarriedOver
	// TakenElsewhere means that another process held the key when the backend recovered. The local
	// lease is lost; until then both processes held the key.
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
	return ""
}

// Report implements [driver.Reporter]. It delivers the current state of each breaker, and then
// every event.
func (b *backend) Report(notify func(event any)) {
	if reporter, ok := b.remote.(driver.Reporter); ok {
		reporter.Report(func(event any) { b.engineEvents.add(func() { notify(event) }) })
	}

	// Most backends have one node. Create it now, so that its state is known before the first lock.
	name := b.Node(driver.Key{Name: "any"})
	b.mu.Lock()
	defer b.mu.Unlock()
	b.nodeLocked(name)

	for _, n := range b.nodes {
		event := n.eventLocked("", n.breakerState())
		b.engineEvents.add(func() { notify(event) })
	}
	b.subscribers = append(b.subscribers, notify)
	b.openEngines++
}

// notifyLocked queues event for every engine.
func (b *backend) notifyLocked(event any) {
	for _, notify := range b.subscribers {
		b.engineEvents.add(func() { notify(event) })
	}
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
func (b *backend) reportDegradedLocked(what Crossing, n *node, key driver.Key) {
	if what == Granted {
		n.localGrants++
	}

	fn := b.settings.onDegraded
	if fn == nil {
		return
	}
	if b.userCalls.len() >= maxQueuedDegradations {
		b.missed++
		return
	}

	d := Degradation{What: what, Key: key.String(), Node: n.name, At: time.Now(), Missed: b.missed}
	b.missed = 0
	b.userCalls.add(func() { fn(d) })
}
