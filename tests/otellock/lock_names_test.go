package otellock_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	. "github.com/latchkit/latchkit/otellock"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
)

// metricNames returns the distinct values of latchkit.name in all metrics, sorted.
func (l *fixture) metricNames() []string {
	var names []string
	add := func(set attribute.Set) {
		if name, ok := set.Value(attrName); ok {
			names = append(names, name.AsString())
		}
	}
	for _, data := range l.collect() {
		switch data := data.(type) {
		case metricdata.Sum[int64]:
			for _, point := range data.DataPoints {
				add(point.Attributes)
			}
		case metricdata.Histogram[float64]:
			for _, point := range data.DataPoints {
				add(point.Attributes)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func TestName_OnSpansAndMetrics(t *testing.T) {
	byKey := WithName(func(string) string { return "class" })
	never := WithName(func(string) string { return "" })
	long := strings.Repeat("n", 128)

	for _, c := range []struct {
		title, name      string
		options          []Option
		onSpan, onMetric string
	}{
		{"default", "order", nil, "order", unnamed},
		{"no name", "", []Option{WithMetricsByName()}, unnamed, unnamed},
		{"WithMetricsByName", "order", []Option{WithMetricsByName()}, "order", "order"},
		{"WithName decides", "order", []Option{byKey}, "class", "class"},
		{"WithName decides on no name", "order", []Option{never, WithMetricsByName()}, unnamed, unnamed},
		{"long", long + "more", []Option{WithMetricsByName()}, long, long},
	} {
		t.Run(c.title, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newFixture(t, c.options...)
				lease := mustAcquire(t, l.locks(core.Local()), t.Context(), "order:42", core.WithName(c.name))
				time.Sleep(core.DefaultTTL / 2) // one renewal
				lease.Release(t.Context())

				wantAttributes(t, l.span("lock.acquire"), attrName.String(c.onSpan))
				wantAttributes(t, l.span("lock.release"), attrName.String(c.onSpan))
				if got := l.metricNames(); !slices.Equal(got, []string{c.onMetric}) {
					t.Errorf("metrics have the names %q, want only %q", got, c.onMetric)
				}
				if n, _ := l.histogramTotals("latchkit.renewal.slack"); n != 1 {
					t.Errorf("%d renewals, want 1", n)
				}
				l.wantIdle()
			})
		})
	}
}

func TestName_OfDoOnceAndLead(t *testing.T) {
	work := func(context.Context) error { return nil }
	for title, run := range map[string]func(context.Context, core.Locker, ...core.Option) error{
		"Do": func(ctx context.Context, l core.Locker, opts ...core.Option) error {
			return core.Do(ctx, l, "k:1", work, opts...)
		},
		"Lead": func(ctx context.Context, l core.Locker, opts ...core.Option) error {
			return core.Lead(ctx, l, "k:1", work, opts...)
		},
		"Once": func(ctx context.Context, l core.Locker, opts ...core.Option) error {
			_, err := core.Once(ctx, l, "k:1", time.Minute, func(context.Context) (int, error) { return 1, nil }, opts...)
			return err
		},
	} {
		for want, opts := range map[string]struct{ engine, call core.Option }{
			unnamed:  {},
			"jobs":   {engine: core.WithName("jobs")},
			"report": {engine: core.WithName("jobs"), call: core.WithName("report")},
		} {
			t.Run(title+"/"+want, func(t *testing.T) {
				l := newFixture(t)
				if err := run(t.Context(), l.locks(core.Local(), opts.engine), opts.call); err != nil {
					t.Fatal(err)
				}
				wantAttributes(t, l.span("lock.acquire"), attrName.String(want))
			})
		}
	}
}

func TestName_TooMany(t *testing.T) {
	reported := captureErrors(t)
	l := newFixture(t, WithMetricsByName())
	locks := l.locks(core.Local())
	for i := range maxClasses + 2 {
		mustAcquire(t, locks, t.Context(), "k", core.WithName(fmt.Sprint(i))).Release(t.Context())
	}

	wantAttributes(t, l.spansNamed("lock.acquire")[maxClasses], attrName.String(other))
	if got := len(l.metricNames()); got != maxClasses+1 {
		t.Errorf("metrics have %d names, want %d", got, maxClasses+1)
	}
	if len(*reported) != 1 || !strings.Contains((*reported)[0].Error(), "core.WithName") {
		t.Errorf("reported %v, want one error that names core.WithName", *reported)
	}
	l.wantIdle()
}
