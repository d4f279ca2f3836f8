package otellock

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/latchkit/latchkit/core"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/trace"
)

// An Option configures a [Tracer]. A nil Option, and an Option with a nil argument, are ignored.
type Option func(*config)

// A Filter reports whether an Acquire, its release and its failed renewals get spans. ctx is the
// context passed to Acquire. It is called for every Acquire, so it should be fast.
type Filter func(ctx context.Context, e core.AcquireStart) bool

type config struct {
	tracerProvider   trace.TracerProvider
	meterProvider    metric.MeterProvider
	keyAttribute     func(key string) string
	name             func(key string) string
	spanAttributes   []attribute.KeyValue
	metricAttributes []attribute.KeyValue
	filters          []Filter
	holderLink       bool
	metricsByName    bool
}

func newConfig(opts []Option) config {
	var c config
	for _, o := range opts {
		if o != nil {
			o(&c)
		}
	}

	if c.tracerProvider == nil {
		c.tracerProvider = otel.GetTracerProvider()
	}
	if c.meterProvider == nil {
		c.meterProvider = otel.GetMeterProvider()
	}
	return c
}

// WithTracerProvider sets the provider of the spans. The default is the global provider, which may
// be installed after [New].
func WithTracerProvider(tp trace.TracerProvider) Option {
	return func(c *config) {
		if tp != nil {
			c.tracerProvider = tp
		}
	}
}

// WithMeterProvider sets the provider of the metrics. The default is the global provider, which may
// be installed after [New]. Earlier counts are then exported too, except for the histograms.
func WithMeterProvider(mp metric.MeterProvider) Option {
	return func(c *config) {
		if mp != nil {
			c.meterProvider = mp
		}
	}
}

// WithKeyAttribute adds latchkit.key to spans, but never to metrics. Its value is what show returns
// for the key, cut to 512 bytes; an empty value is left out. Keys are often personal data, so they
// are not exported by default, and show may shorten or hash them.
func WithKeyAttribute(show func(key string) string) Option {
	return func(c *config) {
		if show != nil {
			c.keyAttribute = show
		}
	}
}

// WithMetricsByName gives metrics the latchkit.name that spans have. Without it or [WithName], all
// metrics have the name "unnamed". Each name adds about 70 series, and the alerts that group by name
// then judge each kind of lock separately.
func WithMetricsByName() Option { return func(c *config) { c.metricsByName = true } }

// WithName sets latchkit.name on spans and metrics to the class of the key, such as "order" for
// "order:42". If class returns "", the name is "unnamed". Names from middlewares and from
// [core.WithName] are ignored. To use those, pass [WithMetricsByName] instead of this option.
//
// Return "" for every name that you do not know, because a key may contain client input. The
// function must return the same class for the same key, and must not block or use the locks.
func WithName(class func(key string) string) Option {
	return func(c *config) {
		if class != nil {
			c.name = class
		}
	}
}

// WithSpanAttributes adds attributes to every span. They are set at its start, so samplers see
// them.
func WithSpanAttributes(attributes ...attribute.KeyValue) Option {
	return func(c *config) { c.spanAttributes = slices.Concat(c.spanAttributes, attributes) }
}

// WithMetricAttributes adds attributes to every metric. If a process has locks in two Redis
// deployments, give each its own Tracer with a distinguishing attribute. Otherwise the closed
// breaker of one hides the open breaker of the other.
func WithMetricAttributes(attributes ...attribute.KeyValue) Option {
	return func(c *config) { c.metricAttributes = slices.Concat(c.metricAttributes, attributes) }
}

// WithFilter drops the spans of each Acquire for which f returns false, and of its release. With
// several filters, all must return true. Metrics still count every Acquire.
func WithFilter(f Filter) Option {
	return func(c *config) {
		if f != nil {
			c.filters = append(slices.Clip(c.filters), f)
		}
	}
}

// WithHolderLink stores the span context of a sampled acquire in the lock, as a W3C traceparent of
// 55 bytes. An acquire that finds the lock held links to that span, also across processes, which
// leads from a slow request to the one that blocked it. lockctl and the debug page then show the
// traces of holders and waiters.
//
// Sampled requests get no hand-off within the engine, so a hot key serves fewer of them.
func WithHolderLink() Option { return func(c *config) { c.holderLink = true } }

// namesOf returns the values of latchkit.name for a lock with this key and this [core.WithName].
func (t *Tracer) namesOf(key, name string) (onSpans, onMetrics string) {
	if t.name != nil {
		name = callSafely("WithName", t.name, key)
	}
	name = t.limitName(name)

	if !t.hasNamedMetrics() {
		return name, unnamed
	}
	return name, name
}

// metricName is namesOf for an event without a span.
func (t *Tracer) metricName(key, name string) string {
	if !t.hasNamedMetrics() {
		return unnamed
	}
	_, name = t.namesOf(key, name)
	return name
}

func (c *config) hasNamedMetrics() bool { return c.metricsByName || c.name != nil }

// limitName applies the limits on the length and the number of names.
func (t *Tracer) limitName(raw string) string {
	if raw == "" {
		return unnamed
	}

	class, ok := t.classes.load(raw, func() string { return sanitize(raw, maxClassBytes) })
	if ok {
		return class
	}

	t.tooMany.Do(func() {
		source := "core.WithName"
		if t.name != nil {
			source = "otellock.WithName"
		}
		otel.Handle(fmt.Errorf("latchkit: %s gave more than %d names; the rest are %q", source, maxClasses, other))
	})
	return other
}

// keyOf returns the value of latchkit.key, or "" if the key is not to be shown.
func (t *Tracer) keyOf(key string) string {
	if t.keyAttribute == nil {
		return ""
	}
	return sanitize(callSafely("WithKeyAttribute", t.keyAttribute, key), maxKeyBytes)
}

// passesFilters reports whether all filters accept the Acquire. A filter that panics rejects it.
func (t *Tracer) passesFilters(ctx context.Context, e core.AcquireStart) bool {
	if len(t.filters) == 0 {
		return true
	}
	defer reportPanic("WithFilter")
	for _, f := range t.filters {
		if !f(ctx, e) {
			return false
		}
	}
	return true
}

// callSafely calls the function of an option. If that panics, it reports the panic and returns "".
func callSafely(option string, f func(string) string, key string) string {
	defer reportPanic(option)
	return f(key)
}

func reportPanic(option string) {
	if recover() != nil {
		// The value of the panic is left out, because it may quote the key.
		otel.Handle(fmt.Errorf("%w: otellock.%s", errPanicked, option))
	}
}

var errPanicked = errors.New("latchkit: function panicked")
