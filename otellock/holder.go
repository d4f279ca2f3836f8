package otellock

import (
	"context"

	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// A note is the value of this W3C header. Baggage and trace state are left out, because they may
// contain anything.
const traceparent = "traceparent"

// Note implements [core.Noter]. It returns "" without [WithHolderLink], and if the span is not
// sampled.
func (t *Tracer) Note(ctx context.Context) string {
	if !t.holderLink || !trace.SpanContextFromContext(ctx).IsSampled() {
		return ""
	}
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	return carrier[traceparent]
}

// parseNote returns the span context in a note. Anyone who can write to the backend can write a
// note, so other text gives an invalid span context.
func parseNote(note string) trace.SpanContext {
	if note == "" {
		return trace.SpanContext{}
	}
	ctx := propagation.TraceContext{}.Extract(context.Background(), propagation.MapCarrier{traceparent: note})
	return trace.SpanContextFromContext(ctx)
}
