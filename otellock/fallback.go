package otellock

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/latchkit/latchkit/core"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// A nodeID identifies one node of a backend.
type nodeID struct{ backend, node string }

const (
	maxNodes   = 1000
	maxReasons = 50
)

// A breaker holds the series of one circuit breaker.
type breaker struct {
	mu          sync.Mutex // makes a transition atomic for a collection
	state       counters
	transitions map[[2]string]*transition
}

// A transition counts each event once, although every engine that shares the fallback reports it.
type transition struct {
	*counter
	lastAt int64 // the time of the latest event, in Unix nanoseconds
}

var breakerStates = []string{"closed", "open", "half-open"}

// breakerTransitions are the possible transitions. Their series start at 0 with the first event of
// a breaker.
var breakerTransitions = [][2]string{
	{"closed", "open"}, {"open", "half-open"}, {"half-open", "open"}, {"half-open", "closed"},
}

// Breaker implements [core.BreakerTracer].
func (t *Tracer) Breaker(e core.BreakerEvent) {
	id := nodeID{e.Backend, e.Node}
	b, _ := t.breakers.load(id, func() *breaker { return t.newBreaker(id) })

	b.mu.Lock()
	defer b.mu.Unlock()
	for state, c := range b.state {
		var active int64
		if state == e.To {
			active = 1
		}
		c.n.Store(active)
	}

	at := e.At.UnixNano()
	if c, ok := b.transitions[[2]string{e.From, e.To}]; ok && c.lastAt != at {
		c.lastAt = at
		c.add(1)
	}
}

func (t *Tracer) newBreaker(id nodeID) *breaker {
	base := concat(t.metricAttributes, nodeAttributes(id))
	b := &breaker{state: make(counters), transitions: make(map[[2]string]*transition)}
	for _, s := range breakerStates {
		b.state[s] = newCounter(base, attrState.String(s))
	}
	for _, change := range breakerTransitions {
		b.transitions[change] = &transition{counter: newCounter(base, attrFrom.String(change[0]), attrTo.String(change[1]))}
	}
	for _, reason := range grantReasons {
		t.grantCounter(id.backend, reason)
	}
	return b
}

// A grantID identifies a series of fallback grants.
type grantID struct{ backend, reason string }

// grantReasons start at 0 with the first event of a backend's breaker.
var grantReasons = []string{"open", "half-open", other}

// countFallbackGrant counts a lock that was granted without the backend.
func (t *Tracer) countFallbackGrant(backend, reason string) {
	if reason == "" {
		reason = other
	}
	t.grantCounter(backend, reason).add(1)
}

// grantCounter returns the series for backend and reason, or a shared one if there are too many.
func (t *Tracer) grantCounter(backend, reason string) *counter {
	c, ok := t.grants.load(grantID{backend, reason}, func() *counter {
		return newCounter(t.metricAttributes,
			attrBackend.String(sanitize(backend, maxClassBytes)), attrReason.String(sanitize(reason, maxClassBytes)))
	})
	if !ok {
		return t.otherGrants
	}
	return c
}

func (t *Tracer) collectFallback(o metric.Observer) {
	t.breakers.all(func(_ nodeID, b *breaker) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.state.observe(o, t.breakerState)
		for _, c := range b.transitions {
			c.observe(o, t.breakerTransitions)
		}
	})

	t.grants.all(func(_ grantID, c *counter) { c.observe(o, t.fallbackGrants) })
	if t.breakers.len() == 0 {
		t.zero.observe(o, t.breakerTransitions)
	}
	t.otherGrants.observe(o, t.fallbackGrants)
}

// A clock holds the offset of one node's clock in seconds, as the bits of a float64.
type clock struct {
	seconds    atomic.Uint64
	attributes []metric.ObserveOption
}

// ClockOffset implements [core.ClockTracer].
func (t *Tracer) ClockOffset(backend, nodeName string, offset time.Duration) {
	id := nodeID{backend, nodeName}
	c, _ := t.clocks.load(id, func() *clock {
		return &clock{attributes: []metric.ObserveOption{metric.WithAttributeSet(attributeSet(t.metricAttributes, nodeAttributes(id)...))}}
	})
	c.seconds.Store(math.Float64bits(offset.Seconds()))
}

func (t *Tracer) collectClocks(o metric.Observer) {
	t.clocks.all(func(_ nodeID, c *clock) {
		o.ObserveFloat64(t.clockOffset, math.Float64frombits(c.seconds.Load()), c.attributes...)
	})
}

func nodeAttributes(id nodeID) []attribute.KeyValue {
	return []attribute.KeyValue{attrBackend.String(sanitize(id.backend, maxClassBytes)), attrNode.String(sanitize(id.node, maxClassBytes))}
}
