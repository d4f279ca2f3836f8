package otellock

import (
	"sync/atomic"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
)

// A counter is one series of a counter or up-down counter. The count is kept here and observed at
// collection. That way the series starts at 0, an update is one atomic addition, and the count is
// right even if the meter provider is installed while a lock is held. A synchronous up-down counter
// would miss the increment and end below zero.
type counter struct {
	n          atomic.Int64
	attributes []metric.ObserveOption
}

func newCounter(base []attribute.KeyValue, more ...attribute.KeyValue) *counter {
	return &counter{attributes: []metric.ObserveOption{metric.WithAttributeSet(attributeSet(base, more...))}}
}

func (c *counter) add(n int64) { c.n.Add(n) }

func (c *counter) observe(o metric.Observer, instrument metric.Int64Observable) {
	o.ObserveInt64(instrument, c.n.Load(), c.attributes...)
}

// counters are the series of one counter, by the value of one attribute. All exist from the start.
type counters map[string]*counter

func newCounters(base []attribute.KeyValue, by attribute.Key, values ...string) counters {
	c := make(counters, len(values)+1)
	for _, v := range append(values, other) {
		c[v] = newCounter(base, by.String(v))
	}
	return c
}

// of returns the series for value, or the _OTHER series if the value is unknown.
func (c counters) of(value string) *counter {
	if n, ok := c[value]; ok {
		return n
	}
	return c[other]
}

func (c counters) observe(o metric.Observer, instrument metric.Int64Observable) {
	for _, n := range c {
		n.observe(o, instrument)
	}
}

// attributeSet returns the union of base and more. It copies them, because attribute.NewSet sorts
// its argument in place.
func attributeSet(base []attribute.KeyValue, more ...attribute.KeyValue) attribute.Set {
	all := make([]attribute.KeyValue, 0, len(base)+len(more))
	return attribute.NewSet(append(append(all, base...), more...)...)
}

func recordWith(base []attribute.KeyValue, more ...attribute.KeyValue) []metric.RecordOption {
	return []metric.RecordOption{metric.WithAttributeSet(attributeSet(base, more...))}
}
