package otellock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
	. "github.com/latchkit/latchkit/otellock"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
)

// These tests run the engine on the in-memory backend, with a simulated clock where time matters.

func (l *fixture) locks(b core.Backend, opts ...core.Option) *core.Locks {
	l.t.Helper()
	locks, err := core.New(b, append([]core.Option{core.WithTracer(l.Tracer)}, opts...)...)
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		locks.Close(ctx)
	})
	return locks
}

// wantIdle fails the test if a lock is held or awaited.
func (l *fixture) wantIdle() {
	l.t.Helper()
	for _, name := range []string{"latchkit.held", "latchkit.waiting"} {
		if n, _ := l.sum(name); n != 0 {
			l.t.Errorf("%s is %d at the end", name, n)
		}
	}
}

func mustAcquire(t *testing.T, locks core.Locker, ctx context.Context, key string, opts ...core.Option) *core.Lease {
	t.Helper()
	lease, err := locks.Acquire(ctx, key, opts...)
	if err != nil {
		t.Fatal(err)
	}
	return lease
}

// startWaiter starts an Acquire without a timeout, and returns when it is waiting.
func (l *fixture) startWaiter(locks core.Locker, ctx context.Context, key string) <-chan error {
	l.t.Helper()
	done := make(chan error, 1)
	go func() {
		done <- core.Do(ctx, locks, key, func(context.Context) error { return nil }, core.WithWait(core.Forever))
	}()
	testwait.Until(l.t, "a waiter", func() bool { n, _ := l.sum("latchkit.waiting"); return n == 1 })
	return done
}

func TestEngine_OneLock(t *testing.T) {
	l := newFixture(t)
	locks := l.locks(core.Local())
	ctx, request := l.tp.Tracer("test").Start(context.Background(), "request")
	lease := mustAcquire(t, locks, ctx, "order:42")

	_, work := l.tp.Tracer("test").Start(lease.Context(), "work")
	work.End()
	if err := lease.Release(ctx); err != nil {
		t.Fatal(err)
	}
	request.End()

	acquire := l.span("lock.acquire")
	for _, name := range []string{"lock.acquire", "lock.release", "work"} {
		if s := l.span(name); s.Parent().SpanID() != request.SpanContext().SpanID() {
			t.Errorf("%s is not a child of the request", name)
		}
	}
	wantAttributes(t, acquire, attrBackend.String("local"), attrOutcome.String("acquired"),
		attrFence.Int64(lease.Fence()), attrTTL.Float64(30))
	wantNoAttributes(t, acquire, attrAttempts, attrFair, attrMaxWait, attrDegraded)
	wantLink(t, l.span("lock.release"), linkAcquire, acquire.SpanContext())
	if n, _ := l.histogramTotals("latchkit.hold.duration", attrEnd.String("released")); n != 1 {
		t.Errorf("%d holds", n)
	}
	l.wantIdle()
}

func TestEngine_Contended(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFixture(t, WithHolderLink())
		locks := l.locks(core.Local())
		ctx := context.Background()
		lease := mustAcquire(t, locks, ctx, "k")
		by := l.span("lock.acquire").SpanContext()

		if _, err := locks.Acquire(ctx, "k"); !errors.Is(err, core.ErrNotAcquired) {
			t.Fatal(err)
		}
		if _, err := locks.Acquire(ctx, "k", core.WithWait(20*time.Millisecond)); !errors.Is(err, core.ErrNotAcquired) {
			t.Fatal(err)
		}
		canceled, cancel := context.WithCancel(ctx)
		done := l.startWaiter(locks, canceled, "k")
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}

		outcomes := []core.Outcome{core.OutcomeAcquired, core.OutcomeContended, core.OutcomeTimeout, core.OutcomeCanceled}
		for i, s := range l.spansNamed("lock.acquire") {
			wantAttributes(t, s, attrOutcome.String(string(outcomes[i])))
			if s.Status().Code != codes.Unset {
				t.Errorf("%s: status %v", outcomes[i], s.Status())
			}
			if i > 0 {
				wantLink(t, s, linkHolder, by)
			}
		}
		if n, _ := l.sum("latchkit.contentions"); n != 3 {
			t.Errorf("%d contentions, want 3", n)
		}
		if _, waited := l.histogramTotals("latchkit.acquire.duration", attrOutcome.String("timeout")); waited < .02 {
			t.Errorf("waited %v s", waited)
		}
		lease.Release(ctx)
		l.wantIdle()
	})
}

func TestEngine_SuccessfulWait(t *testing.T) {
	l := newFixture(t)
	locks := l.locks(core.Local())
	ctx := context.Background()
	lease := mustAcquire(t, locks, ctx, "k")
	served := l.startWaiter(locks, ctx, "k")
	lease.Release(ctx)
	if err := <-served; err != nil {
		t.Fatal(err)
	}

	s := l.spansNamed("lock.acquire")[1]
	wantAttributes(t, s, attrOutcome.String("acquired"))
	wantNoAttributes(t, s, attrMaxWait)
	waited, _ := spanAttribute(s, attrWaited)
	gate, _ := spanAttribute(s, attrWaitedGate)
	holder, _ := spanAttribute(s, attrWaitedHolder)
	if parts := gate.AsFloat64() + holder.AsFloat64(); parts <= 0 || parts > waited.AsFloat64() {
		t.Errorf("waited %v s, of that %v", waited.AsFloat64(), parts)
	}
	if e := s.Events(); len(e) != 2 {
		t.Errorf("events %v", e)
	}
	if n, _ := l.sum("latchkit.contentions"); n != 1 {
		t.Errorf("%d contentions", n)
	}
	l.wantIdle()
}

func TestEngine_Reentrancy(t *testing.T) {
	l := newFixture(t)
	locks := l.locks(core.Local())
	outer := mustAcquire(t, locks, context.Background(), "k")
	inner := mustAcquire(t, locks, outer.Context(), "k")
	wantAttributes(t, l.spansNamed("lock.acquire")[1], attrReentry.Bool(true), attrFence.Int64(outer.Fence()))
	if n, _ := l.sum("latchkit.held"); n != 1 {
		t.Errorf("held %d by one caller", n)
	}
	inner.Release(context.Background())
	outer.Release(context.Background())
	if n := len(l.spansNamed("lock.release")); n != 1 {
		t.Errorf("%d releases", n)
	}
	l.wantIdle()
}

func TestEngine_PanicAndDoubleRelease(t *testing.T) {
	l := newFixture(t)
	locks := l.locks(core.Local())
	func() {
		defer func() { recover() }()
		core.Do(context.Background(), locks, "k", func(context.Context) error { panic("boom") })
	}()
	l.wantIdle()
	lease := mustAcquire(t, locks, context.Background(), "k")
	lease.Release(context.Background())
	if err := lease.Release(context.Background()); !errors.Is(err, core.ErrNotHeld) {
		t.Error(err)
	}
	l.wantIdle()
	if n, _ := l.histogramTotals("latchkit.hold.duration"); n != 2 {
		t.Errorf("%d holds", n)
	}
}

func TestEngine_Loss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFixture(t)
		locks := l.locks(core.Local())
		lease := mustAcquire(t, locks, context.Background(), "k", core.WithTTL(200*time.Millisecond), core.WithoutRenewal())
		<-lease.Context().Done()
		testwait.Until(t, "the loss", func() bool { n, _ := l.sum("latchkit.lost", attrReason.String("expired")); return n == 1 })
		if err := lease.Release(context.Background()); !errors.Is(err, core.ErrLost) {
			t.Error(err)
		}
		if n, _ := l.sum("latchkit.lost"); n != 1 {
			t.Errorf("lost %d", n)
		}

		forced := mustAcquire(t, locks, context.Background(), "forced")
		if err := locks.ForceRelease(context.Background(), "forced"); err != nil {
			t.Fatal(err)
		}
		<-forced.Context().Done()
		testwait.Until(t, "the loss", func() bool { n, _ := l.sum("latchkit.lost", attrReason.String("forced")); return n == 1 })
		l.wantIdle()
	})
}

// A hookedBackend calls a function before each backend call.
type hookedBackend struct {
	core.Backend
	before func(ctx context.Context, h driver.Hold) error
}

func (b hookedBackend) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if err := b.before(ctx, h); err != nil {
		return driver.Grant{}, err
	}
	return b.Backend.Acquire(ctx, h)
}

func (b hookedBackend) Extend(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if err := b.before(ctx, h); err != nil {
		return driver.Grant{}, err
	}
	return b.Backend.Extend(ctx, h)
}

func (b hookedBackend) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	if err := b.before(ctx, h); err != nil {
		return false, err
	}
	return b.Backend.Release(ctx, h, after)
}

// newFaultyBackend returns a backend that is unavailable while down is set.
func newFaultyBackend(down *atomic.Bool) core.Backend {
	return hookedBackend{core.Local(), func(_ context.Context, h driver.Hold) error {
		if down.Load() {
			return fmt.Errorf("%w: owner %s of %q", driver.ErrUnsent, h.Owner, h.Key)
		}
		return nil
	}}
}

func TestEngine_Outage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFixture(t)
		var down atomic.Bool
		locks := l.locks(newFaultyBackend(&down))
		ctx, request := l.tp.Tracer("test").Start(context.Background(), "request")
		lease := mustAcquire(t, locks, ctx, "k", core.WithTTL(300*time.Millisecond))
		first := l.span("lock.acquire").SpanContext()
		testwait.Until(t, "a renewal", func() bool { n, _ := l.histogramTotals("latchkit.renewal.slack_ratio"); return n > 0 })

		down.Store(true)
		if _, err := locks.Acquire(ctx, "other"); !errors.Is(err, core.ErrUnavailable) {
			t.Fatal(err)
		}
		s := l.spansNamed("lock.acquire")[1]
		wantAttributes(t, s, attrOutcome.String("error"), attrErrorType.String("unavailable"))
		if s.Status().Code != codes.Error || s.Status().Description != core.ErrUnavailable.Error() {
			t.Errorf("status %v", s.Status())
		}

		<-lease.Context().Done()
		testwait.Until(t, "the loss", func() bool { n, _ := l.sum("latchkit.lost", attrReason.String("unavailable")); return n == 1 })
		synctest.Wait()
		renewals := l.spansNamed("lock.renew")
		if n, _ := l.sum("latchkit.renewal.failures", attrErrorType.String("unavailable")); n == 0 || int(n) != len(renewals) {
			t.Errorf("%d failures, %d spans", n, len(renewals))
		}
		for _, r := range renewals {
			wantLink(t, r, linkAcquire, first)
			if r.Parent().IsValid() || r.Status().Code != codes.Error {
				t.Errorf("parent %v, status %v", r.Parent(), r.Status())
			}
		}
		down.Store(false)
		lease.Release(ctx)
		request.End()
		l.wantIdle()
	})
}

// A renewal that returns after the lease has expired is reported after the loss, as a failure of
// type lost.
func TestEngine_RenewalOutlastsTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFixture(t)
		var hangs atomic.Bool
		back := make(chan struct{})
		locks := l.locks(hookedBackend{core.Local(), func(context.Context, driver.Hold) error {
			if hangs.Load() {
				<-back
			}
			return nil
		}})
		lease := mustAcquire(t, locks, context.Background(), "k")
		hangs.Store(true)
		<-lease.Context().Done()
		close(back)
		synctest.Wait()
		wantAttributes(t, l.span("lock.renew"), attrErrorType.String("lost"))
		failures, _ := l.sum("latchkit.renewal.failures", attrErrorType.String("lost"))
		losses, _ := l.sum("latchkit.lost", attrReason.String("unavailable"))
		if failures != 1 || losses != 1 {
			t.Errorf("%d failures and %d losses, want one of each", failures, losses)
		}
		l.wantIdle()
	})
}

// Waiting during an outage is not contention, even if the wait ends by its deadline.
func TestEngine_WaitDuringOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFixture(t)
		var down atomic.Bool
		down.Store(true)
		locks := l.locks(newFaultyBackend(&down))
		ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
		defer cancel()
		for _, ctx := range []context.Context{ctx, context.Background()} {
			if _, err := locks.Acquire(ctx, "k", core.WithWait(100*time.Millisecond)); !errors.Is(err, core.ErrUnavailable) {
				t.Fatal(err)
			}
		}
		for _, s := range l.spansNamed("lock.acquire") {
			wantAttributes(t, s, attrOutcome.String("error"), attrErrorType.String("unavailable"))
		}
		if n, _ := l.sum("latchkit.contentions"); n != 0 {
			t.Errorf("%d contentions", n)
		}
		l.wantIdle()
	})
}

// A transition is counted once, however many engines report it.
func TestEngine_SharedFallback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFixture(t)
		var down atomic.Bool
		backend := fallback.Wrap(newFaultyBackend(&down), fallback.WithLogger(slog.New(slog.DiscardHandler)))
		first, second := l.locks(backend), l.locks(backend)
		down.Store(true)
		testwait.Until(t, "the breaker to open", func() bool {
			lease, err := first.Acquire(context.Background(), "k")
			if err == nil {
				lease.Release(context.Background())
			}
			return err == nil
		})
		testwait.Until(t, "the event to reach the second engine", func() bool { return second.Breakers()[0].State == "open" })
		down.Store(false)
		testwait.Until(t, "the breaker to close", func() bool { return second.Breakers()[0].State == "closed" })
		if n, _ := l.sum("latchkit.breaker.transitions", attrFrom.String("closed"), attrTo.String("open")); n != 1 {
			t.Errorf("%d transitions", n)
		}
	})
}

func TestEngine_Fallback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFixture(t)
		var down atomic.Bool
		locks := l.locks(fallback.Wrap(newFaultyBackend(&down), fallback.WithLogger(slog.New(slog.DiscardHandler))))
		mustAcquire(t, locks, context.Background(), "before").Release(context.Background())
		down.Store(true)
		var lease *core.Lease
		testwait.Until(t, "the breaker to open", func() (ok bool) {
			var err error
			lease, err = locks.Acquire(context.Background(), "k")
			return err == nil
		})
		all := l.spansNamed("lock.acquire")
		s := all[len(all)-1]
		wantAttributes(t, s, attrOutcome.String("acquired"), attrDegraded.Bool(true), attrFence.Int64(0))
		if s.Status().Code != codes.Unset {
			t.Errorf("status %v: a fallback is not an error", s.Status())
		}
		if n, _ := l.sum("latchkit.fallback.grants", attrBackend.String("local"), attrReason.String("open")); n != 1 {
			t.Errorf("%d grants", n)
		}
		testwait.Until(t, "the breaker state in the metrics", func() bool { n, _ := l.sum("latchkit.breaker.state", attrState.String("open")); return n == 1 })
		if n, _ := l.sum("latchkit.breaker.transitions", attrFrom.String("closed"), attrTo.String("open")); n != 1 {
			t.Errorf("%d transitions", n)
		}
		lease.Release(context.Background())
		l.wantIdle()
	})
}

// The backend gets the context of the acquire span, so that its commands become children of that
// span.
func TestEngine_BackendCallsCarryTheSpan(t *testing.T) {
	l := newFixture(t)
	var mu sync.Mutex
	under := map[trace.SpanID]bool{}
	b := hookedBackend{core.Local(), func(ctx context.Context, _ driver.Hold) error {
		mu.Lock()
		defer mu.Unlock()
		under[trace.SpanContextFromContext(ctx).SpanID()] = true
		return nil
	}}
	lease := mustAcquire(t, l.locks(b), context.Background(), "k")
	lease.Release(context.Background())
	for _, name := range []string{"lock.acquire", "lock.release"} {
		if !under[l.span(name).SpanContext().SpanID()] {
			t.Errorf("no backend call under %s", name)
		}
	}
}

// A replayed result counts neither as an acquired lock nor as contention.
func TestEngine_ReplayedOutcome(t *testing.T) {
	l := newFixture(t)
	locks := l.locks(core.Local())
	for range 3 {
		if _, err := core.Once(context.Background(), locks, "report", time.Hour, func(context.Context) (int, error) { return 42, nil }); err != nil {
			t.Fatal(err)
		}
	}
	for outcome, want := range map[string]uint64{"acquired": 1, "replayed": 2} {
		if n, _ := l.histogramTotals("latchkit.acquire.duration", attrOutcome.String(outcome)); n != want {
			t.Errorf("%d %s, want %d", n, outcome, want)
		}
	}
	wantAttributes(t, l.spansNamed("lock.acquire")[2], attrOutcome.String("replayed"), attrCompleted.Bool(true))
	if n, _ := l.sum("latchkit.contentions"); n != 0 {
		t.Errorf("%d contentions", n)
	}
	l.wantIdle()
}

func TestEngine_UnderLoad(t *testing.T) {
	l := newFixture(t, WithHolderLink())
	locks := l.locks(core.Local())
	var all sync.WaitGroup
	for g := range 16 {
		all.Go(func() {
			for i := range 30 {
				core.Do(context.Background(), locks, fmt.Sprint(i%3), func(context.Context) error { return nil },
					core.WithWait(time.Duration(g%4)*time.Second))
			}
		})
	}
	all.Wait()
	if n, _ := l.histogramTotals("latchkit.acquire.duration"); n != 480 {
		t.Errorf("%d acquires", n)
	}
	acquired, _ := l.histogramTotals("latchkit.acquire.duration", attrOutcome.String("acquired"))
	if holds, _ := l.histogramTotals("latchkit.hold.duration"); holds != acquired {
		t.Errorf("%d holds of %d acquired", holds, acquired)
	}
	if n := len(l.spansNamed("lock.release")); n != int(acquired) {
		t.Errorf("%d releases of %d acquired", n, acquired)
	}
	l.wantIdle()
}
