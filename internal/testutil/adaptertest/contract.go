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

// Contract is an Adapter that obeys Options.OptionalKey and Options.FailOpen, with its marks. A call
// with an empty ID has no key.
type Contract struct {
	Adapter
	// MarkFailed and MarkDone get the context that Service.Handle got.
	MarkFailed, MarkDone func(ctx context.Context)
}

// RunContract runs the cases about optional keys, failing open and marks, on a real Redis server.
func RunContract(t *testing.T, c Contract) {
	discardLogs(t)
	server := redistest.Start(t)
	c.Locks = func(t *testing.T) *core.Locks { return locksOn(t, core.Redis(server.Client())) }

	for _, test := range []struct {
		name string
		run  func(*testing.T, Contract)
	}{
		{"a call without a key passes", keylessCallPasses},
		{"a call without a key ends with its client", keylessCallEndsWithClient},
		{"an optional key that is present is locked", optionalKeyIsLocked},
		{"failing open while Redis is down", failsOpenInOutage},
		{"other errors do not fail open", otherErrorsDoNotFailOpen},
		{"a stall does not fail open", stallDoesNotFailOpen},
		{"a lost lease ends a handler that may fail open", lossEndsHandlerThatMayFailOpen},
		{"marks", marksDecideRetry},
		{"MarkDone outlasts a lost lease", doneOutlastsLoss},
		{"a late mark does nothing", lateMarkDoesNothing},
	} {
		t.Run(test.name, func(t *testing.T) { test.run(t, c) })
	}
}

// locksOn returns locks whose keys belong to the test, and closes them when it ends.
func locksOn(t *testing.T, backend core.Backend, opts ...core.Option) *core.Locks {
	t.Helper()
	locks, err := core.New(backend, append(opts, core.WithPrefix(t.Name()+":"))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
		defer cancel()
		if err := locks.Close(ctx); err != nil {
			t.Errorf("Close: %v", err)
		}
	})
	return locks
}

// stoppedRedis returns a backend whose server refuses connections.
func stoppedRedis(t *testing.T) core.Backend {
	server := redistest.Start(t)
	server.Kill()
	return core.Redis(server.NewClient(func(o *redis.Options) { o.DialerRetries = 1 }))
}

// waitForFirst keeps a retry from finding the key busy. On a loaded machine a response may be sent
// before its stored copy is written.
var waitForFirst = []core.Option{core.WithWait(waitTimeout)}

func keylessCallPasses(t *testing.T, c Contract) {
	locker := &keyRecorder{Locker: c.locks(t)}
	submissions := make(chan admit.Submission, 2)
	call := c.Serve(t, Service{Options: Options{Locker: locker, OptionalKey: true, Replay: keep},
		Handle: func(ctx context.Context, _ string) error {
			if missed, ok := admit.BypassOf(ctx); !ok || missed != "" {
				t.Errorf("BypassOf returned %q, %v", missed, ok)
			}
			c.MarkDone(ctx)
			submissions <- admit.SubmissionOf(ctx)
			return nil
		}})

	for range 2 {
		if result := call(t.Context(), "pay", ""); !result.handled() || result.Replayed {
			t.Fatalf("%+v", result)
		}
	}
	if keys := locker.take(); len(keys) > 0 {
		t.Errorf("locked %q", keys)
	}
	if first, second := <-submissions, <-submissions; first.Key == "" || first.Key == second.Key || first.Keep != keep {
		t.Errorf("the submissions are %+v and %+v, want two random keys", first, second)
	}
}

func keylessCallEndsWithClient(t *testing.T, c Contract) {
	client, disconnect := context.WithCancel(t.Context())
	ended := make(chan struct{})
	call := c.Serve(t, Service{Options: Options{Locker: c.locks(t), OptionalKey: true, Replay: keep},
		Handle: func(ctx context.Context, _ string) error {
			disconnect()
			select {
			case <-ctx.Done():
				close(ended)
			case <-t.Context().Done():
			}
			return ctx.Err()
		}})

	call(client, "pay", "")
	wait(t, ended)
}

func optionalKeyIsLocked(t *testing.T, c Contract) {
	locks := c.locks(t)
	call := c.Serve(t, Service{Options: Options{Locker: locks, OptionalKey: true}, Handle: succeed})
	defer release(t, hold(t, locks, "order:42"))

	if result := call(t.Context(), "pay", "42"); result.Reason != admit.Busy {
		t.Errorf("%+v, want busy", result)
	}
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
				t.Errorf("the handler has the submission %+v and has missed %q", s, missed)
			}
			return ctx.Err()
		}})

	began := time.Now()
	for range calls {
		if result := call(t.Context(), "pay", "42"); !result.handled() || result.Replayed {
			t.Fatalf("%+v", result)
		}
		if err := <-tracer.errs; !errors.Is(err, core.ErrUnavailable) {
			t.Errorf("the tracer got %v", err)
		}
	}
	lines, maxLines := strings.Count(logged.String(), "fail open"), 1+int(time.Since(began)/(10*time.Second))
	if runs.Load() != calls || lines < 1 || lines > maxLines {
		t.Errorf("%d runs, and the log is\n%s", runs.Load(), logged)
	}

	other := c.Serve(t, Service{Options: Options{Locker: locks}, Handle: succeed})
	if result := other(t.Context(), "pay", "42"); result.Reason != admit.Unavailable {
		t.Errorf("without the option: %+v", result)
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
		t.Errorf("after the stall: %+v", result)
	}
}

// loseOrder makes a handler lose its lease on order 42, and returns the cause that its context gives.
func loseOrder(ctx context.Context, locks *core.Locks) error {
	if err := locks.ForceRelease(context.WithoutCancel(ctx), "order:42"); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
	case <-time.After(waitTimeout):
	}
	return context.Cause(ctx)
}

func lossEndsHandlerThatMayFailOpen(t *testing.T, c Contract) {
	locks := c.locks(t)
	call := c.Serve(t, Service{Options: Options{Locker: locks, FailOpen: true},
		Handle: func(ctx context.Context, _ string) error { return loseOrder(ctx, locks) }})

	if result := call(t.Context(), "pay", "42"); result.Reason != admit.LeaseLost && result.Reason != admit.Unavailable {
		t.Errorf("%+v, want a lost lease", result)
	}
}

// retention lists the ways to keep a key after a success.
var retention = map[string]Options{"replay": {Replay: keep}, "cooldown": {Cooldown: keep}}

// outcomeOfRetry serves a call with first, and says whether its retry "runs", or is "replayed" or
// "completed".
func (c Contract) outcomeOfRetry(t *testing.T, o Options, first func(context.Context, *core.Locks) error) string {
	locks := c.locks(t)
	o.Locker, o.Acquire = locks, waitForFirst
	var runs atomic.Int32
	call := c.Serve(t, Service{Options: o, Handle: func(ctx context.Context, _ string) error {
		if runs.Add(1) == 1 {
			return first(ctx, locks)
		}
		return nil
	}})

	response := call(t.Context(), "pay", "42")
	switch retry := call(t.Context(), "pay", "42"); {
	case runs.Load() == 2 && retry.handled() && !retry.Replayed:
		return "runs"
	case runs.Load() == 1 && retry.isReplayOf(response):
		return "replayed"
	case runs.Load() == 1 && retry.Reason == admit.Completed:
		return "completed"
	default:
		return fmt.Sprintf("%+v after %d runs", retry, runs.Load())
	}
}

func marksDecideRetry(t *testing.T, c Contract) {
	type marks = []func(context.Context)
	succeeds := func() error { return nil }
	fails := func() error { return ErrFailed }
	panics := func() error { panic("after the commit") }

	for name, test := range map[string]struct {
		marks marks
		end   func() error
		want  string
	}{
		"failed, and a success": {marks{c.MarkFailed}, succeeds, "runs"},
		"done, and a success":   {marks{c.MarkDone}, succeeds, "replayed"},
		"done, and a failure":   {marks{c.MarkDone}, fails, "completed"},
		"done, and a panic":     {marks{c.MarkDone}, panics, "completed"},
		"done and failed":       {marks{c.MarkDone, c.MarkFailed}, succeeds, "completed"},
		"failed and done":       {marks{c.MarkFailed, c.MarkDone}, succeeds, "completed"},
	} {
		for kind, options := range retention {
			t.Run(name+", "+kind, func(t *testing.T) {
				want := test.want
				if want == "replayed" && (c.Streams || options.Replay == 0) {
					want = "completed"
				}

				got := c.outcomeOfRetry(t, options, func(ctx context.Context, _ *core.Locks) error {
					for _, mark := range test.marks {
						mark(ctx)
					}
					return test.end()
				})
				if got != want {
					t.Errorf("the retry: %s, want %s", got, want)
				}
			})
		}
	}
}

func doneOutlastsLoss(t *testing.T, c Contract) {
	for kind, options := range retention {
		t.Run(kind, func(t *testing.T) {
			got := c.outcomeOfRetry(t, options, func(ctx context.Context, locks *core.Locks) error {
				c.MarkDone(ctx)
				for _, lease := range locks.Leases() {
					locktest.Lose(t, locks, lease.Key)
				}
				return context.Cause(ctx)
			})
			if got != "completed" {
				t.Errorf("the retry: %s, want completed", got)
			}
		})
	}
}

// The marks are not the adapter's own, because its framework may have reused its context by then.
func lateMarkDoesNothing(t *testing.T, c Contract) {
	var latest atomic.Pointer[context.Context]
	markLatestCall := func() {
		if ctx := latest.Load(); ctx != nil {
			admit.MarkDone(*ctx)
		}
	}

	call := c.Serve(t, Service{Options: Options{Locker: c.locks(t), Replay: keep, Acquire: waitForFirst},
		Handle: func(ctx context.Context, _ string) error {
			markLatestCall() // the previous call's mark arrives while this one runs
			latest.Store(&ctx)
			return ErrFailed
		}})

	// The third call shows that the marks of the first have not reached the second either.
	for range 3 {
		if result := call(t.Context(), "pay", "42"); !result.Failed {
			t.Fatalf("%+v, want the handler's failure", result)
		}
		markLatestCall()
	}
}
