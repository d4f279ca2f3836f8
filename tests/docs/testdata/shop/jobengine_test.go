package shop

import (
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
func TestJobs_SecondEngine(t *testing.T) {
	reader, backend := sdkmetric.NewManualReader(), core.Redis(redistest.Start(t).Client())
	tracer := otellock.New(otellock.WithMetricsByName(), otellock.WithMeterProvider(sdkmetric.NewMeterProvider(sdkmetric.WithReader(reader))))
	//docs:block docs/jobs.md jobLocks, err :=
	wantError(t, err, nil)
	countWork(0)
	wantError(t, core.Lead(t.Context(), jobLocks, "scheduler", work), nil)
	wantError(t, jobLocks.Close(t.Context()), nil)

	var collected metricdata.ResourceMetrics
	wantError(t, reader.Collect(t.Context(), &collected), nil)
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
