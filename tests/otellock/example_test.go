package otellock_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/otellock"
	"go.opentelemetry.io/otel/attribute"
	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
)

// By default the Tracer uses the global providers of package otel.
func ExampleNew() {
	locks, err := core.New(core.Local(), core.WithTracer(otellock.New()))
	if err != nil {
		panic(err)
	}
	defer locks.Close(context.Background())
	err = core.Do(context.Background(), locks, "order:42", func(ctx context.Context) error {
		fmt.Println("locked")
		return nil
	})
	fmt.Println(err)
	// Output:
	// locked
	// <nil>
}

// Show the key and the team on spans. Hash or shorten a key that is personal data.
func ExampleWithKeyAttribute() {
	spans := tracetest.NewSpanRecorder()
	tracer := otellock.New(
		otellock.WithTracerProvider(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))),
		otellock.WithKeyAttribute(func(key string) string { return key }),
		otellock.WithSpanAttributes(attribute.String("team", "shop")),
	)
	locks, _ := core.New(core.Local(), core.WithTracer(tracer))
	defer locks.Close(context.Background())

	lease, err := locks.Acquire(context.Background(), "order:42")
	if err != nil {
		panic(err)
	}
	_, err = locks.Acquire(context.Background(), "order:42")
	fmt.Println("refused:", errors.Is(err, core.ErrNotAcquired))
	lease.Release(context.Background())

	for _, s := range spans.Ended() {
		attributes := attribute.NewSet(s.Attributes()...)
		key, _ := attributes.Value("latchkit.key")
		outcome, _ := attributes.Value("latchkit.outcome")
		team, _ := attributes.Value("team")
		fmt.Println(s.Name(), key.AsString(), team.AsString(), outcome.AsString())
	}
	// Output:
	// refused: true
	// lock.acquire order:42 shop acquired
	// lock.acquire order:42 shop contended
	// lock.release order:42 shop
}

// One series for all orders and one for all users.
func ExampleWithName() {
	reader := sdkmetric.NewManualReader()
	tracer := otellock.New(
		otellock.WithMeterProvider(sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))),
		otellock.WithName(regexp.MustCompile(`^(order|user)\b`).FindString),
	)
	locks, _ := core.New(core.Local(), core.WithTracer(tracer))
	defer locks.Close(context.Background())
	for i := range 3 {
		lease, err := locks.Acquire(context.Background(), fmt.Sprint("order:", i))
		if err != nil {
			panic(err)
		}
		defer lease.Release(context.Background())
	}

	var all metricdata.ResourceMetrics
	reader.Collect(context.Background(), &all)
	for _, m := range all.ScopeMetrics[0].Metrics {
		if m.Name != "latchkit.held" {
			continue
		}
		for _, p := range m.Data.(metricdata.Sum[int64]).DataPoints {
			name, _ := p.Attributes.Value("latchkit.name")
			fmt.Println(m.Name, name.AsString(), p.Value)
		}
	}
	// Output:
	// latchkit.held order 3
}

// Drop the spans of a very frequent lock, and keep its metrics.
func ExampleWithFilter() {
	spans := tracetest.NewSpanRecorder()
	tracer := otellock.New(
		otellock.WithTracerProvider(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))),
		otellock.WithFilter(func(_ context.Context, e core.AcquireStart) bool {
			return !strings.HasPrefix(e.Key, "counter:")
		}),
	)
	locks, _ := core.New(core.Local(), core.WithTracer(tracer))
	defer locks.Close(context.Background())
	for _, key := range []string{"counter:1", "order:42"} {
		lease, err := locks.Acquire(context.Background(), key)
		if err != nil {
			panic(err)
		}
		lease.Release(context.Background())
	}
	fmt.Println(len(spans.Ended()), "spans")
	// Output: 2 spans
}

// A request that finds the lock held links to the holder, also across processes.
func ExampleWithHolderLink() {
	spans := tracetest.NewSpanRecorder()
	provider := otellock.WithTracerProvider(sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)))
	backend := core.Local() // two engines on one backend, like two processes on one Redis
	here, _ := core.New(backend, core.WithTracer(otellock.New(provider, otellock.WithHolderLink())))
	there, _ := core.New(backend, core.WithTracer(otellock.New(provider, otellock.WithHolderLink())))
	defer here.Close(context.Background())
	defer there.Close(context.Background())

	lease, err := here.Acquire(context.Background(), "order:42")
	if err != nil {
		panic(err)
	}
	_, err = there.Acquire(context.Background(), "order:42")
	fmt.Println("refused:", errors.Is(err, core.ErrNotAcquired))
	lease.Release(context.Background())

	holder, refused := spans.Ended()[0], spans.Ended()[1]
	fmt.Println("linked:", refused.Links()[0].SpanContext.SpanID() == holder.SpanContext().SpanID())
	// Output:
	// refused: true
	// linked: true
}
