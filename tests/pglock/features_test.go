//go:build unix

package pglock_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
	"github.com/latchkit/latchkit/otellock"
)

func TestDo_ExcludesOtherInstances(t *testing.T) {
	onEachPath(t, func(t *testing.T, db *database) {
		db.exec(`CREATE TABLE counter AS SELECT 0 AS n`)
		increment := func(ctx context.Context) error {
			var n int
			if err := db.QueryRowContext(ctx, `SELECT n FROM counter`).Scan(&n); err != nil {
				return err
			}
			_, err := db.ExecContext(ctx, `UPDATE counter SET n = $1`, n+1)
			return err
		}

		var callers sync.WaitGroup
		for range 3 {
			locks := db.engine()
			for range 10 {
				callers.Go(func() {
					if err := core.Do(t.Context(), locks, "counter", increment, core.WithWait(time.Minute)); err != nil {
						t.Error(err)
					}
				})
			}
		}
		callers.Wait()

		if n := db.queryInt(`SELECT n FROM counter`); n != 30 {
			t.Errorf("the counter is %d after 30 increments", n)
		}
	})
}

func TestOnce_SharesOneResult(t *testing.T) {
	onEachPath(t, func(t *testing.T, db *database) {
		var runs atomic.Int64
		var callers sync.WaitGroup
		for range 4 {
			locks := db.engine()
			callers.Go(func() {
				got, err := core.Once(t.Context(), locks, "report", time.Hour, func(context.Context) (int64, error) {
					return 41 + runs.Add(1), nil
				}, core.WithWait(time.Minute))
				if got != 42 || err != nil {
					t.Errorf("Once returned %d, %v, want 42", got, err)
				}
			})
		}
		callers.Wait()
	})
}

func TestLead_StandbyTakesOver(t *testing.T) {
	onEachPath(t, func(t *testing.T, db *database) {
		terms := make(chan *core.Lease, 2)
		lead := func(locks *core.Locks) (resign func()) {
			ctx, cancel := context.WithCancel(t.Context())
			done := async(func() (any, error) {
				return nil, core.Lead(ctx, locks, "scheduler", func(ctx context.Context) error {
					lease, _ := core.FromContext(ctx)
					terms <- lease
					<-ctx.Done()
					return ctx.Err()
				})
			})
			return func() { cancel(); done() }
		}

		resign := lead(db.engine())
		first := <-terms
		standby := db.engine()
		defer lead(standby)()
		testwait.Until(t, "the standby waits", func() bool { return len(standby.Waiting()) == 1 })
		if len(terms) > 0 {
			t.Fatal("two leaders at once")
		}

		resign()
		if second := <-terms; second.Fence() <= first.Fence() {
			t.Errorf("fencing token %d after %d", second.Fence(), first.Fence())
		}
	})
}

func TestTransfer_OneWorkerResumes(t *testing.T) {
	onEachPath(t, func(t *testing.T, db *database) {
		web, other := db.engine(), db.engine()
		lease := acquire(t, web, "export", core.WithFingerprint("csv"))
		token, err := lease.Transfer(t.Context(), time.Hour)
		must(t, err)

		refusal(t, other, "export")
		if info, err := other.Inspect(t.Context(), "export"); err != nil || len(info.Holders) != 1 || !info.Holders[0].Transferred {
			t.Fatalf("Inspect returned %+v, %v, want one transferred holder", info, err)
		}

		var workers []func() (*core.Lease, error)
		for range 4 {
			locks := db.engine()
			workers = append(workers, async(func() (*core.Lease, error) { return locks.Resume(t.Context(), token) }))
		}
		var resumed []*core.Lease
		for _, wait := range workers {
			if lease, err := wait(); err == nil {
				resumed = append(resumed, lease)
			} else {
				wantError(t, err, core.ErrLost)
			}
		}
		if len(resumed) != 1 || resumed[0].Fence() != lease.Fence()+1 {
			t.Fatalf("want one worker with the token %d, got %v", lease.Fence()+1, resumed)
		}

		// The key ends with its last entry, not with the hour of the transfer.
		must(t, resumed[0].Complete(t.Context(), []byte("url"), time.Minute))
		busy := refusal(t, other, "export")
		if !busy.Completed || string(busy.Result) != "url" || busy.Fingerprint != "csv" || busy.RetryAfter > time.Minute {
			t.Errorf("the refusal is %+v, want a completed key with the result url and the fingerprint csv, for at most a minute", busy)
		}
		if db.queryInt(`SELECT count(*) FROM latchkit_locks WHERE expires > now() + interval '1 minute' AND NOT `+isPadding) > 0 {
			t.Error("the row outlasts its completion")
		}
	})
}

func TestComplete_BesideAJoinedHold(t *testing.T) {
	onEachPath(t, func(t *testing.T, db *database) {
		secret, other := []byte("a secret that both ends know"), db.engine()
		outer := acquire(t, db.engine(), "k")
		token, err := outer.Export(secret, time.Minute)
		must(t, err)
		inner, err := db.engine().Acquire(core.ContextWithOwner(t.Context(), secret, token), "k")
		must(t, err)

		must(t, outer.Complete(t.Context(), []byte("receipt"), time.Hour))
		if busy := refusal(t, other, "k"); busy.Completed || busy.Result != nil {
			t.Errorf("the refusal is %+v while the work goes on, want a held key without a result", busy)
		}

		must(t, inner.Release(t.Context()))
		wantResult(t, other, "k", "receipt")
	})
}

func TestForceRelease_FromAnotherInstance(t *testing.T) {
	onEachPath(t, func(t *testing.T, db *database) {
		operator := db.engine()
		lease := acquire(t, db.engine(), "k", core.WithLabel("web 1"))

		info, err := operator.Inspect(t.Context(), "k")
		must(t, err)
		if !info.Held || info.Backend != "postgres" || info.Waiters != -1 || len(info.Holders) != 1 ||
			info.Holders[0].Label != "web 1" || info.Holders[0].Fence != lease.Fence() {
			t.Fatalf("Inspect returned %+v, want Waiters -1 and one holder on postgres, web 1, with the fence %d", info, lease.Fence())
		}

		must(t, operator.ForceRelease(t.Context(), "k"))
		if next := acquire(t, operator, "k"); next.Fence() <= lease.Fence() {
			t.Errorf("fencing token %d after %d", next.Fence(), lease.Fence())
		}
		wantError(t, lease.Release(t.Context()), core.ErrLost)
	})
}

func TestDebugPage_ShowsLeasesAndWaiters(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		locks := db.engine()
		lease := acquire(t, locks, "order:42")
		acquire(t, db.engine(), "order:43")
		go locks.Acquire(t.Context(), "order:43", core.WithWait(time.Hour))
		testwait.Until(t, "a waiter", func() bool { return len(locks.Waiting()) == 1 })

		page := httptest.NewRecorder()
		httplock.DebugHandler(locks).ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/", nil))
		for _, text := range []string{"order:42", "order:43", fmt.Sprint(lease.Fence())} {
			wantResponse(t, page, http.StatusOK, text)
		}
	})
}

func TestSpans_NameTheBackendAndTheHolder(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		spans := tracetest.NewSpanRecorder()
		provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
		traced := core.WithTracer(otellock.New(otellock.WithTracerProvider(provider), otellock.WithHolderLink()))

		lease := acquire(t, db.engine(traced), "k")
		refusal(t, db.engine(traced), "k")
		must(t, lease.Release(t.Context()))

		var got []string
		for _, span := range spans.Ended() {
			attributes := attribute.NewSet(span.Attributes()...)
			backend, _ := attributes.Value("latchkit.backend")
			outcome, _ := attributes.Value("latchkit.outcome")
			got = append(got, strings.TrimSpace(span.Name()+" "+backend.AsString()+" "+outcome.AsString()))
		}
		if got := strings.Join(got, ", "); got != "lock.acquire postgres acquired, lock.acquire postgres contended, lock.release postgres" {
			t.Fatalf("the spans are %q, want an acquired and a contended lock.acquire and a lock.release, all on postgres", got)
		}

		holder, contender := spans.Ended()[0], spans.Ended()[1]
		if links := contender.Links(); len(links) != 1 || links[0].SpanContext.TraceID() != holder.SpanContext().TraceID() {
			t.Errorf("the refused span has the links %v, want one to the holder's trace", links)
		}
	})
}

func TestAcquire_RefusesOtherLockModes(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		locks := db.engine()
		for name, option := range map[string]core.Option{
			"WithShared": core.WithShared(), "WithLimit": core.WithLimit(2), "WithFair": core.WithFair(),
			"WithReplicas": core.WithReplicas(1, time.Second),
		} {
			_, err := locks.Acquire(t.Context(), "k", option)
			if !errors.Is(err, core.ErrInvalidOption) || !strings.Contains(err.Error(), name) {
				t.Errorf("%s: Acquire returned %v, want ErrInvalidOption that names the option", name, err)
			}
		}
	})
}
