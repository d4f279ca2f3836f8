package adaptertest

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"testing"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// RunMarks runs the cases about MarkDone and MarkFailed.
func (c Contract) RunMarks(t *testing.T) {
	c.run(t, []contractCase{
		{"marks", marksDecideRetry},
		{"MarkDone outlasts a lost lease", doneOutlastsLoss},
		{"a late mark does nothing", lateMarkDoesNothing},
	})
}

// RunMarks runs the cases of [Contract.RunMarks], and those that only HTTP has.
func (a Idempotency[K, O, M]) RunMarks(t *testing.T) {
	a = namingMissing(a)
	a.contract().RunMarks(t)
	t.Run("a notification that fails with 200", a.testFailedNotification)
	t.Run("marks reach every middleware", a.testMarksReachEveryMiddleware)
	t.Run("marks outside a middleware", a.testMarksOutsideMiddleware)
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

// A payment provider delivers a notification until it gets the body "success".
func (a Idempotency[K, O, M]) testFailedNotification(t *testing.T) {
	var deliveries, bookings atomic.Int32
	notify := func(h Handling) error {
		body := "success"
		if deliveries.Add(1) == 1 {
			h.MarkFailed()
			body = "fail"
		} else {
			bookings.Add(1)
		}
		_, err := io.WriteString(h.W, body)
		return err
	}

	locks := locksOn(t, core.Redis(redistest.Start(t).Client()))
	acceptsAll := a.Options.Success(func(int) bool { return true })
	a.start(t, notify, a.By(a.Keys.Form("notify_id"), a.on(locks, a.Options.Replay(keep), acceptsAll)...)).wantSteps(t,
		step{header: formType, body: "notify_id=7", want: "fail"},
		step{header: formType, body: "notify_id=7", want: "success"},
		step{header: formType, body: "notify_id=7", want: "replayed success"},
	)
	if bookings.Load() != 1 {
		t.Errorf("booked %d times, want 1", bookings.Load())
	}
}

func (a Idempotency[K, O, M]) testMarksReachEveryMiddleware(t *testing.T) {
	locks := locktest.New(t)
	count := countRuns()
	handle := func(h Handling) error {
		switch h.R.Header.Get("Mark") {
		case "failed":
			h.MarkFailed()
		case "done":
			h.MarkDone()
			panic("after the commit")
		}
		return count(h)
	}

	a.start(t, handle,
		a.Idempotency(a.user(), keep, a.on(locks)...),
		a.By(a.Optional(a.Keys.Header("Absent")), a.on(locks)...),
		a.By(a.Keys.Header("Order"), a.on(locks, a.Options.Cooldown(keep))...),
	).wantSteps(t,
		step{header: withKey("a", "User", "ada", "Order", "1", "Mark", "failed"), want: "run 1"},
		step{header: withKey("a", "User", "ada", "Order", "1"), want: "run 2"},
		step{header: withKey("b", "User", "ada", "Order", "2", "Mark", "done"), want: "500"},
		step{header: withKey("b", "User", "ada", "Order", "3"), want: "completed"},
		step{header: withKey("c", "User", "ada", "Order", "2"), want: "completed"},
	)
}

func (a Idempotency[K, O, M]) testMarksOutsideMiddleware(t *testing.T) {
	count := countRuns()
	a.start(t, func(h Handling) error {
		h.MarkDone()
		h.MarkFailed()
		return count(h)
	}).wantSteps(t, step{want: "run 1"}, step{want: "run 2"})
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
