package shop

import (
	"context"
	"os"
	"regexp"
	"testing"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/otellock"
)

// The locks of the second engine have a name that the alert filter of the observability guide excludes.
// closeLocks closes both engines.
func TestJobs_SecondEngine(t *testing.T) {
	reader, backend := sdkmetric.NewManualReader(), core.Redis(redistest.Start(t).Client())
	tracer := otellock.New(otellock.WithMetricsByName(), otellock.WithMeterProvider(sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))))
	countWork(0)
	var collected metricdata.ResourceMetrics
	run := func(ctx context.Context) error {
		//docs:part docs/production.md withFallback :=
		wantError(t, core.Lead(ctx, jobLocks, "scheduler", work), nil)
		wantError(t, reader.Collect(ctx, &collected), nil)

		wantError(t, closeLocks(ctx), nil)
		wantError(t, core.Do(ctx, locks, "order:42", work), core.ErrClosed)
		wantError(t, core.Do(ctx, jobLocks, "report", work), core.ErrClosed)
		return nil
	}
	wantError(t, run(t.Context()), nil)

	var name string
	for _, m := range collected.ScopeMetrics[0].Metrics {
		if m.Name == "latchkit.acquire.duration" {
			value, _ := m.Data.(metricdata.Histogram[float64]).DataPoints[0].Attributes.Value("latchkit.name")
			name = value.AsString()
		}
	}
	wantEqual(t, "the name", name, "jobs")

	guide, err := os.ReadFile("../../../../docs/observability/README.md")
	wantError(t, err, nil)
	filter := regexp.MustCompile(`latchkit_name!~"([^"]*\|)?` + name + `["|]`)
	wantEqual(t, "the guide's filter has the name", filter.Match(guide), true)
}
