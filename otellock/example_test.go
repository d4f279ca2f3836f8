package otellock_test

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/otellock"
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

// lock takes and releases one lock with the given tracer.
func lock(tracer core.Tracer) {
	locks, err := core.New(core.Local(), core.WithTracer(tracer))
	if err != nil {
		panic(err)
	}
	defer locks.Close(context.Background())
	fmt.Println(core.Do(context.Background(), locks, "order:42", func(context.Context) error { return nil }))
}

// The default is the global provider, which may be installed later.
func ExampleWithTracerProvider() {
	lock(otellock.New(otellock.WithTracerProvider(otel.GetTracerProvider())))
	// Output: <nil>
}

// The default is the global provider, which may be installed later.
func ExampleWithMeterProvider() {
	lock(otellock.New(otellock.WithMeterProvider(otel.GetMeterProvider())))
	// Output: <nil>
}

// Show the key on spans. Hash or shorten it if it is personal data.
func ExampleWithKeyAttribute() {
	lock(otellock.New(otellock.WithKeyAttribute(func(key string) string {
		fmt.Println("on the span:", key)
		return key
	})))
	// Output:
	// on the span: order:42
	// <nil>
}

// Metrics get the name that a middleware or core.WithName gives each lock.
func ExampleWithMetricsByName() {
	lock(otellock.New(otellock.WithMetricsByName()))
	// Output: <nil>
}

// One series for all orders and one for all users. Only these names become labels, because the rest
// of a key may be client input.
func ExampleWithName() {
	name := regexp.MustCompile(`^(order|user)\b`).FindString
	lock(otellock.New(otellock.WithName(name)))
	fmt.Printf("%q %q\n", name("user:7"), name("POST /orders/24/pay user:7"))
	// Output:
	// <nil>
	// "user" ""
}

// Drop the spans of a very frequent lock, and keep its metrics.
func ExampleWithFilter() {
	lock(otellock.New(otellock.WithFilter(func(_ context.Context, e core.AcquireStart) bool {
		return !strings.HasPrefix(e.Key, "counter:")
	})))
	// Output: <nil>
}

// A request that finds the lock held links to the holder, also across processes.
func ExampleWithHolderLink() {
	lock(otellock.New(otellock.WithHolderLink()))
	// Output: <nil>
}

func ExampleWithSpanAttributes() {
	lock(otellock.New(otellock.WithSpanAttributes(attribute.String("team", "shop"))))
	// Output: <nil>
}

func ExampleWithMetricAttributes() {
	lock(otellock.New(otellock.WithMetricAttributes(attribute.String("team", "shop"))))
	// Output: <nil>
}
