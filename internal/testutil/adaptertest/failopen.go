package adaptertest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/tracetest"
)

// RunFailOpen runs the cases about WithFailOpen.
func (c Contract) RunFailOpen(t *testing.T) {
	c.run(t, []contractCase{
		{"failing open while Redis is down", failsOpenInOutage},
		{"other errors do not fail open", otherErrorsDoNotFailOpen},
		{"a stall does not fail open", stallDoesNotFailOpen},
		{"a lost lease ends a handler that may fail open", lossEndsHandlerThatMayFailOpen},
	})
}

// RunFailOpen runs the cases of [Contract.RunFailOpen].
func (a Idempotency[K, O, M]) RunFailOpen(t *testing.T) {
	a = namingMissing(a)
	a.contract().RunFailOpen(t)
}

// stoppedRedis returns a backend whose server refuses connections.
func stoppedRedis(t *testing.T) core.Backend {
	server := redistest.Start(t)
	server.Kill()
	return core.Redis(server.NewClient(func(o *redis.Options) { o.DialerRetries = 1 }))
}

// failureTracer reports the error of each Acquire.
type failureTracer struct {
	tracetest.Note
	errs chan error
}

func (f failureTracer) AcquireEnd(_ context.Context, end core.AcquireEnd) any {
	f.errs <- end.Err
	return nil
}

func failsOpenInOutage(t *testing.T, c Contract) {
	const calls = 3
	tracer := failureTracer{errs: make(chan error, calls+1)}
	locks := locksOn(t, stoppedRedis(t), core.WithTracer(tracer))
	logged := logtest.Capture(t)

	var runs atomic.Int32
	call := c.Serve(t, Service{Options: Options{Locker: locks, FailOpen: true, Replay: keep},
		Handle: func(ctx context.Context, _ string) error {
			runs.Add(1)
			missed, _ := admit.BypassOf(ctx)
			if s := admit.SubmissionOf(ctx); !strings.HasSuffix(s.Key, "order:42") || s.Keep != keep || missed != "order:42" {
				t.Errorf("the handler has the submission %+v and has missed %q; want a submission for order:42 that is kept for %v, and to have missed order:42",
					s, missed, keep)
			}
			return ctx.Err()
		}})

	began := time.Now()
	for range calls {
		if result := call(t.Context(), "pay", "42"); !result.handled() || result.Replayed {
			t.Fatalf("in the outage: got %+v, want the handler to run", result)
		}
		if err := <-tracer.errs; !errors.Is(err, core.ErrUnavailable) {
			t.Errorf("the tracer got %v, want ErrUnavailable", err)
		}
	}
	lines, maxLines := strings.Count(logged.String(), "fail open"), 1+int(time.Since(began)/(10*time.Second))
	if runs.Load() != calls || lines < 1 || lines > maxLines {
		t.Errorf("got %d runs and %d log lines with \"fail open\", want %d and 1 to %d; the log is\n%s",
			runs.Load(), lines, calls, maxLines, logged)
	}

	other := c.Serve(t, Service{Options: Options{Locker: locks}, Handle: succeed})
	if result := other(t.Context(), "pay", "42"); result.Reason != admit.Unavailable {
		t.Errorf("without the option: got %+v, want the reason unavailable", result)
	}
}

func otherErrorsDoNotFailOpen(t *testing.T, c Contract) {
	server := redistest.Start(t)
	withClient := func(set func(*redis.Options)) core.Locker { return locksOn(t, core.Redis(server.NewClient(set))) }
	busy, closed := c.locks(t), c.locks(t)
	defer release(t, hold(t, busy, "order:42"))
	if err := closed.Close(t.Context()); err != nil {
		t.Fatal(err)
	}

	for name, test := range map[string]struct {
		Options
		want admit.Reason
	}{
		"busy":             {Options{Locker: busy}, admit.Busy},
		"denied":           {Options{Locker: withClient(func(o *redis.Options) { o.Username, o.Password = "nobody", "wrong" })}, admit.Misuse},
		"wrong DB":         {Options{Locker: withClient(func(o *redis.Options) { o.DB = 99 })}, admit.Unavailable},
		"closed":           {Options{Locker: closed}, admit.Unavailable},
		"a late reply":     {Options{Locker: locksOn(t, lateBackend{core.Local()}, core.WithTTL(core.MinTTL))}, admit.Unavailable},
		"too many waiters": {Options{Locker: RefusingLocker(core.ErrTooManyWaiters)}, admit.Unavailable},
		"quarantine":       {Options{Locker: RefusingLocker(&core.QuarantineError{})}, admit.Unavailable},
		"outer lease lost": {Options{Locker: RefusingLocker(fmt.Errorf("%w: %w", core.ErrLost, core.ErrUnavailable))}, admit.Unavailable},
		"degraded":         {Options{Locker: locktest.NewDegraded(t), RefuseDegraded: true}, admit.Unavailable},
		"down, strict":     {Options{Locker: locksOn(t, stoppedRedis(t)), RefuseDegraded: true}, admit.Unavailable},
	} {
		test.FailOpen = true
		call := c.Serve(t, Service{Options: test.Options, Handle: succeed})
		if result := call(t.Context(), "pay", "42"); result.Reason != test.want {
			t.Errorf("%s: %+v, want %v", name, result, test.want)
		}
	}
}

// lateBackend is healthy, but its grants arrive after their TTL.
type lateBackend struct{ core.Backend }

func (b lateBackend) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	defer time.Sleep(h.TTL)
	return b.Backend.Acquire(ctx, h)
}

// stalledBackend is healthy, but replies to no Acquire until its gate is opened.
type stalledBackend struct {
	core.Backend
	gate gate
}

func (b stalledBackend) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	<-b.gate
	return b.Backend.Acquire(ctx, h)
}

// The first of three clicks waits for the backend's reply, and the wait of the others ends before it.
func stallDoesNotFailOpen(t *testing.T, c Contract) {
	backend := stalledBackend{core.Local(), newGate()}
	call := c.Serve(t, Service{Handle: succeed, Options: Options{
		Locker: locksOn(t, backend), FailOpen: true, Acquire: []core.Option{core.WithWait(150 * time.Millisecond)},
	}})

	results := make(chan Result, 3)
	for range 3 {
		go func() { results <- call(t.Context(), "pay", "42") }()
	}
	for range 2 {
		if result := <-results; result.Reason != admit.Unavailable {
			t.Errorf("during the stall: %+v, want unavailable", result)
		}
	}
	backend.gate.open()
	if result := <-results; !result.handled() {
		t.Errorf("after the stall: got %+v, want the handler to run", result)
	}
}

func lossEndsHandlerThatMayFailOpen(t *testing.T, c Contract) {
	locks := c.locks(t)
	call := c.Serve(t, Service{Options: Options{Locker: locks, FailOpen: true},
		Handle: func(ctx context.Context, _ string) error { return loseOrder(ctx, locks) }})

	if result := call(t.Context(), "pay", "42"); result.Reason != admit.LeaseLost && result.Reason != admit.Unavailable {
		t.Errorf("%+v, want a lost lease", result)
	}
}
