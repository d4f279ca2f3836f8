package otellock_test

import (
	"context"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
	. "github.com/latchkit/latchkit/otellock"
	"go.opentelemetry.io/otel/attribute"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

// A fixture is a Tracer whose spans and metrics a test can read.
type fixture struct {
	*Tracer
	t      *testing.T
	spans  *tracetest.SpanRecorder
	reader *sdkmetric.ManualReader
	tp     *sdktrace.TracerProvider
	mp     *sdkmetric.MeterProvider
}

func newFixture(t *testing.T, opts ...Option) *fixture {
	l := &fixture{t: t, spans: tracetest.NewSpanRecorder(), reader: sdkmetric.NewManualReader()}
	l.tp = sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(l.spans))
	l.mp = sdkmetric.NewMeterProvider(sdkmetric.WithReader(l.reader))
	l.Tracer = New(append([]Option{WithTracerProvider(l.tp), WithMeterProvider(l.mp)}, opts...)...)
	return l
}

// An eventSequence sends a Tracer the events of one lock, in the order of the engine.
type eventSequence struct {
	tracer core.Tracer
	start  core.AcquireStart
	ctx    context.Context
	mark   any
	held   core.HoldStart
}

func begin(t core.Tracer, ctx context.Context, start core.AcquireStart) *eventSequence {
	return &eventSequence{tracer: t, start: start, ctx: t.AcquireStart(ctx, start)}
}

func (p *eventSequence) wait() *eventSequence {
	p.tracer.WaitStart(p.ctx, p.start.Key)
	p.tracer.WaitEnd(p.ctx, p.start.Key)
	return p
}

func (p *eventSequence) acquired(e core.AcquireEnd) *eventSequence {
	e.AcquireStart, e.Outcome = p.start, core.OutcomeAcquired
	p.held.Backend, p.held.Key, p.held.Kind = p.start.Backend, p.start.Key, p.start.Kind
	p.tracer.HoldStart(p.held)
	p.mark = p.tracer.AcquireEnd(p.ctx, e)
	return p
}

func (p *eventSequence) failed(e core.AcquireEnd) {
	e.AcquireStart = p.start
	p.tracer.AcquireEnd(p.ctx, e)
}

func (p *eventSequence) release(ctx context.Context, err error) {
	r := core.ReleaseStart{Backend: p.start.Backend, Key: p.start.Key, Kind: p.start.Kind, Mark: p.mark}
	rctx := p.tracer.ReleaseStart(ctx, r)
	p.tracer.ReleaseEnd(rctx, core.ReleaseEnd{ReleaseStart: r, Err: err})
	p.end(core.ErrReleased, "")
}

func (p *eventSequence) end(cause error, reason string) {
	p.tracer.HoldEnd(core.HoldEnd{HoldStart: p.held, Mark: p.mark, Held: 20 * time.Millisecond, Cause: cause, Reason: reason})
}

// order returns the AcquireStart that most tests use.
func order(key string) core.AcquireStart {
	return core.AcquireStart{Backend: "redis", Key: key, TTL: 30 * time.Second, Wait: 2 * time.Second}
}

// span returns the only ended span of that name.
func (l *fixture) span(name string) sdktrace.ReadOnlySpan {
	l.t.Helper()
	all := l.spansNamed(name)
	if len(all) != 1 {
		l.t.Fatalf("%d spans %q ended, want 1", len(all), name)
	}
	return all[0]
}

func (l *fixture) spansNamed(name string) (found []sdktrace.ReadOnlySpan) {
	for _, s := range l.spans.Ended() {
		if s.Name() == name {
			found = append(found, s)
		}
	}
	return found
}

func spanAttribute(s sdktrace.ReadOnlySpan, key attribute.Key) (attribute.Value, bool) {
	for _, a := range s.Attributes() {
		if a.Key == key {
			return a.Value, true
		}
	}
	return attribute.Value{}, false
}

// wantAttributes fails the test unless the span has every attribute in want.
func wantAttributes(t *testing.T, s sdktrace.ReadOnlySpan, want ...attribute.KeyValue) {
	t.Helper()
	for _, w := range want {
		if got, ok := spanAttribute(s, w.Key); !ok || got != w.Value {
			t.Errorf("%s: %s = %v (there: %v), want %v", s.Name(), w.Key, got.String(), ok, w.Value.String())
		}
	}
}

// wantNoAttributes fails the test if the span has one of the keys.
func wantNoAttributes(t *testing.T, s sdktrace.ReadOnlySpan, keys ...attribute.Key) {
	t.Helper()
	for _, k := range keys {
		if got, ok := spanAttribute(s, k); ok {
			t.Errorf("%s: %s = %v, want none", s.Name(), k, got.String())
		}
	}
}

// collect returns the metrics by name.
func (l *fixture) collect() map[string]metricdata.Aggregation {
	l.t.Helper()
	var all metricdata.ResourceMetrics
	if err := l.reader.Collect(context.Background(), &all); err != nil {
		l.t.Fatal(err)
	}
	byName := make(map[string]metricdata.Aggregation)
	for _, scope := range all.ScopeMetrics {
		if scope.Scope.Name != ScopeName || scope.Scope.Version != "(devel)" { // the test is built from a directory
			l.t.Errorf("scope %q %q", scope.Scope.Name, scope.Scope.Version)
		}
		for _, m := range scope.Metrics {
			byName[m.Name] = m.Data
		}
	}
	return byName
}

// sum adds up the points of a counter that have all of want; points is how many there are.
func (l *fixture) sum(name string, want ...attribute.KeyValue) (total int64, points int) {
	l.t.Helper()
	data, ok := l.collect()[name].(metricdata.Sum[int64])
	if !ok {
		l.t.Fatalf("%s is not a sum of int64", name)
	}
	for _, p := range data.DataPoints {
		if hasAttributes(p.Attributes, want) {
			total, points = total+p.Value, points+1
		}
	}
	return total, points
}

// histogramTotals returns how many measurements with all of want a histogram holds, and their sum.
func (l *fixture) histogramTotals(name string, want ...attribute.KeyValue) (count uint64, sum float64) {
	l.t.Helper()
	data, ok := l.collect()[name].(metricdata.Histogram[float64])
	if !ok {
		return 0, 0
	}
	for _, p := range data.DataPoints {
		if hasAttributes(p.Attributes, want) {
			count, sum = count+p.Count, sum+p.Sum
		}
	}
	return count, sum
}

func hasAttributes(set attribute.Set, want []attribute.KeyValue) bool {
	for _, w := range want {
		if got, ok := set.Value(w.Key); !ok || got != w.Value {
			return false
		}
	}
	return true
}
