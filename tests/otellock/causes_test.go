package otellock_test

import (
	"context"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
	"github.com/redis/go-redis/v9"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"
)

// These tests check that a span says why a lock was refused, lost or not available.

// wantFailure fails the test unless the only acquire has failed with this error.type, in its span and
// in its metric, and has this description.
func (l *fixture) wantFailure(errorType, description string) {
	l.t.Helper()
	span := l.span("lock.acquire")
	wantAttributes(l.t, span, attrErrorType.String(errorType))
	if got := span.Status().Description; got != description {
		l.t.Errorf("the description is %q, want %q", got, description)
	}
	if n, _ := l.histogramTotals("latchkit.acquire.duration", attrOutcome.String("error"), attrErrorType.String(errorType)); n != 1 {
		l.t.Errorf("the metric has %d errors of type %s, want 1", n, errorType)
	}
}

func TestCause_RedisWrongPassword(t *testing.T) {
	server := redistest.Start(t)
	server.SetUser("shop", "on", ">right", "~*", "+@all")
	rdb := server.NewClient(func(o *redis.Options) { o.Username, o.Password = "shop", "wrong" })

	l := newFixture(t)
	l.locks(core.Redis(rdb)).Acquire(t.Context(), "k")
	l.wantFailure("denied", "latchkit: denied by the server: WRONGPASS")
}

func TestCause_RedisTooFewReplicas(t *testing.T) {
	l := newFixture(t)
	l.locks(core.Redis(redistest.Start(t).Client())).Acquire(t.Context(), "k", core.WithReplicas(1, time.Millisecond))
	l.wantFailure("unavailable", "latchkit: backend unavailable: too few replicas")
}

func TestCause_RedisBusyConnections(t *testing.T) {
	rdb := redistest.Start(t).NewClient(func(o *redis.Options) {
		o.PoolSize, o.PoolTimeout = 1, time.Millisecond

		// Newer versions of go-redis have a second pool for pipelines, which a negative size turns off.
		if size := reflect.ValueOf(o).Elem().FieldByName("PipelinePoolSize"); size.IsValid() {
			size.SetInt(-1)
		}
	})
	l := newFixture(t)
	locks := l.locks(core.Redis(rdb))

	only := rdb.Conn()
	defer only.Close()
	testwait.Until(t, "the pool's only connection", func() bool { return only.Ping(t.Context()).Err() == nil })
	locks.Acquire(t.Context(), "k")
	l.wantFailure("unavailable", "latchkit: backend unavailable: connections busy")
}

func TestCause_RedisPaused(t *testing.T) {
	server := redistest.Start(t)
	l := newFixture(t)
	locks := l.locks(core.Redis(server.Client()))
	server.Pause()
	defer server.Resume()

	ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	locks.Acquire(ctx, "k")
	l.wantFailure("unavailable", "latchkit: backend unavailable: no reply")
}

func TestCause_BreakerOpen(t *testing.T) {
	logtest.Capture(t)
	server := redistest.Start(t)
	backend := fallback.Wrap(core.Redis(server.Client()), fallback.WithDrain(time.Hour))
	server.Kill()

	opener := newFixture(t).locks(backend)
	testwait.Until(t, "the breaker is open", func() bool {
		_, err := opener.Acquire(t.Context(), "k")
		return err != nil && strings.Contains(err.Error(), "the circuit breaker is open")
	})

	l := newFixture(t)
	l.locks(backend).Acquire(t.Context(), "k")
	l.wantFailure("unavailable", "latchkit: backend unavailable: circuit breaker open")
}

func TestMetrics_OnlyErrorsHaveAType(t *testing.T) {
	l := newFixture(t)
	locks := l.locks(core.Local())
	defer mustAcquire(t, locks, t.Context(), "k").Release(t.Context())
	locks.Acquire(t.Context(), "k")

	points := l.collect()["latchkit.acquire.duration"].(metricdata.Histogram[float64]).DataPoints
	if len(points) != 2 {
		t.Fatalf("%d series, want acquired and contended", len(points))
	}
	for _, point := range points {
		if point.Attributes.HasValue(attrErrorType) {
			t.Errorf("the series %v has an error.type", point.Attributes.ToSlice())
		}
	}
}

func TestRelease_SaysWhyTheLockWasLost(t *testing.T) {
	logtest.Capture(t)
	rdb := redistest.Start(t).Client()
	deleteKey := func(*core.Lease) { rdb.Del(t.Context(), "k") }

	for _, c := range []struct {
		title, reason string
		options       []core.Option
		lose          func(*core.Lease)
	}{
		{"found by the release", "deleted", nil, deleteKey},
		{"found by an asynchronous release", "deleted", []core.Option{core.WithAsyncRelease()}, deleteKey},
		{"found earlier", "expired", []core.Option{core.WithTTL(time.Second), core.WithoutRenewal()},
			func(lease *core.Lease) { <-lease.Context().Done() }},
	} {
		t.Run(c.title, func(t *testing.T) {
			l := newFixture(t)
			lease := mustAcquire(t, l.locks(core.Redis(rdb), core.WithWait(time.Minute)), t.Context(), "k", c.options...)
			c.lose(lease)
			lease.Release(t.Context())

			testwait.Until(t, "the span of the release", func() bool { return len(l.spansNamed("lock.release")) > 0 })
			wantAttributes(t, l.span("lock.release"), attrErrorType.String("lost"), attrReason.String(c.reason))
		})
	}
}

func TestAcquire_JoinIsAReentry(t *testing.T) {
	secret, backend := []byte("0123456789abcdef"), core.Local()
	caller, callee := newFixture(t), newFixture(t)
	lease := mustAcquire(t, caller.locks(backend), t.Context(), "k")
	defer lease.Release(t.Context())
	token, err := lease.Export(secret, time.Minute)
	if err != nil {
		t.Fatal(err)
	}

	mustAcquire(t, callee.locks(backend), core.ContextWithOwner(t.Context(), secret, token), "k").Release(t.Context())
	wantNoAttributes(t, caller.span("lock.acquire"), attrReentry)
	wantAttributes(t, callee.span("lock.acquire"), attrReentry.Bool(true))
	wantNoAttributes(t, callee.span("lock.release"), attrReason)
	callee.wantIdle()
}

func TestAcquire_ResumeIsNoReentry(t *testing.T) {
	l := newFixture(t)
	locks := l.locks(core.Local())
	token, err := mustAcquire(t, locks, t.Context(), "k").Transfer(t.Context(), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	lease, err := locks.Resume(t.Context(), token, core.WithName("export"))
	if err != nil {
		t.Fatal(err)
	}
	defer lease.Release(t.Context())

	resume := l.spansNamed("lock.acquire")[1]
	wantAttributes(t, resume, attrResumed.Bool(true), attrName.String("export"))
	wantNoAttributes(t, resume, attrReentry)
}

func TestAcquire_Mismatch(t *testing.T) {
	l := newFixture(t)
	locks := l.locks(core.Local())
	defer mustAcquire(t, locks, t.Context(), "k", core.WithFingerprint("a")).Release(t.Context())
	for _, fingerprint := range []string{"a", "b"} {
		if _, err := locks.Acquire(t.Context(), "k", core.WithFingerprint(fingerprint)); !errors.Is(err, core.ErrNotAcquired) {
			t.Fatal(err)
		}
	}

	spans := l.spansNamed("lock.acquire")
	wantNoAttributes(t, spans[1], attrMismatch)
	wantAttributes(t, spans[2], attrOutcome.String("contended"), attrMismatch.Bool(true))
}
