package main

import (
	"context"
	"errors"
	"io"
	"sync"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/latchkit/latchkit/examples/internal/demo/spantree"
)

const serviceName = attribute.Key("service.name")

// telemetry gives each service its own provider, as separate processes would have. They share one
// exporter.
type telemetry struct {
	exporter  sdktrace.SpanExporter
	stored    *memoryExporter // nil when the spans go elsewhere
	providers []*sdktrace.TracerProvider
}

func newTelemetry(ctx context.Context, otlp string) (*telemetry, error) {
	if otlp == "" {
		stored := new(memoryExporter)
		return &telemetry{exporter: stored, stored: stored}, nil
	}
	exporter, err := otlptracegrpc.New(ctx, otlptracegrpc.WithEndpoint(otlp), otlptracegrpc.WithInsecure())
	return &telemetry{exporter: exporter}, err
}

func (t *telemetry) service(name string) *sdktrace.TracerProvider {
	tp := sdktrace.NewTracerProvider(
		sdktrace.WithResource(resource.NewSchemaless(serviceName.String(name))),
		sdktrace.WithBatcher(sharedExporter{t.exporter}))
	t.providers = append(t.providers, tp)
	return tp
}

// finish flushes the spans, and prints them unless they were sent by OTLP.
func (t *telemetry) finish(ctx context.Context, out io.Writer) error {
	var errs []error
	for _, tp := range t.providers {
		errs = append(errs, tp.Shutdown(ctx))
	}
	errs = append(errs, t.exporter.Shutdown(ctx))
	if t.stored != nil {
		spantree.Print(out, t.stored.spans)
	}
	return errors.Join(errs...)
}

// A sharedExporter ignores the Shutdown of a single provider.
type sharedExporter struct{ sdktrace.SpanExporter }

func (sharedExporter) Shutdown(context.Context) error { return nil }

// A memoryExporter stores spans.
type memoryExporter struct {
	mu    sync.Mutex
	spans []sdktrace.ReadOnlySpan
}

func (m *memoryExporter) ExportSpans(_ context.Context, spans []sdktrace.ReadOnlySpan) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.spans = append(m.spans, spans...)
	return nil
}

func (*memoryExporter) Shutdown(context.Context) error { return nil }
