package adaptertest

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/tracetest"
)

// StuckCases are about a lock that is held for minutes.
var StuckCases = Feature{
	onFakeClock: true,
	common: []commonCase{
		{"a handler hangs", handlerHangs},
		{"a handler that ends within five minutes", handlerEndsInTime},
		{"a lock that may be held for long", lockMayBeHeldForLong},
		{"work that a request has started", workOutlivesRequest},
	},
}

// notingTracer has another name than its method Note, which an embedded field would hide.
type notingTracer = tracetest.Note

// stuckWatch is a service on a fake clock, with what its engine reports about stuck locks.
type stuckWatch struct {
	notingTracer
	t        *testing.T
	locks    *core.Locks
	call     Call
	log      logtest.Buffer
	renewals atomic.Int32 // with Stuck set
}

// watchForStuck starts a service in the test's synctest bubble.
func watchForStuck(t *testing.T, a Adapter, options Options, handle func(context.Context, *core.Locks)) *stuckWatch {
	w := &stuckWatch{notingTracer: tracetest.Request, t: t}
	w.locks = locktest.New(t, core.WithTracer(w), core.WithLogger(slog.New(slog.NewTextHandler(&w.log, nil))))

	options.Locker = w.locks
	w.call = a.Serve(t, Service{Options: options, InBubble: true, Handle: func(ctx context.Context, _ string) error {
		handle(ctx, w.locks)
		return nil
	}})
	return w
}

// Renewed implements core.Tracer.
func (w *stuckWatch) Renewed(e core.Renewal) {
	if e.Stuck {
		w.renewals.Add(1)
	}
}

func (w *stuckWatch) wantSilence(when string) {
	w.t.Helper()
	synctest.Wait()
	if text, n := w.log.String(), w.renewals.Load(); text != "" || n != 0 {
		w.t.Errorf("%s: %d renewals are stuck and the log is %q, want none and no line", when, n, text)
	}
}

// wantOrderLogged checks that the log has one line about the order.
func (w *stuckWatch) wantOrderLogged(when string) {
	w.t.Helper()
	synctest.Wait()
	const line = `a lock may be stuck, because its request has not ended" key=order:42 held=`
	if text := w.log.String(); strings.Count(text, line) != 1 || !strings.Contains(text, "request="+tracetest.TraceID) {
		w.t.Errorf("%s the log is %q, want one line with %q and the trace ID", when, text, line)
	}
}

func (w *stuckWatch) wantHeld(key string) {
	w.t.Helper()
	if info, err := w.locks.Inspect(w.t.Context(), key); err != nil || !info.Held {
		w.t.Errorf("%s is %+v with the error %v, want it held", key, info, err)
	}
}

// The handler ignores its context, and its client leaves. Only the lock of a stream is not reported.
func handlerHangs(t *testing.T, a Adapter) {
	for name, options := range map[string]Options{"a lock": {}, "replay": {Replay: keep}, "a cooldown": {Cooldown: keep}} {
		runInBubble(t, name, func(t *testing.T) {
			hang := newGate()
			w := watchForStuck(t, a, options, func(context.Context, *core.Locks) { <-hang })
			began := time.Now()
			ctx, leave := context.WithCancel(t.Context())
			time.AfterFunc(time.Second, leave)
			w.call(ctx, "pay", "42")

			time.Sleep(time.Until(began.Add(5*time.Minute - time.Second)))
			w.wantSilence("within five minutes")

			for _, after := range []time.Duration{5*time.Minute + 30*time.Second, 15 * time.Minute} {
				time.Sleep(time.Until(began.Add(after)))
				if a.Streams {
					w.wantSilence("a stream")
				} else {
					w.wantOrderLogged("after " + after.String())
				}
			}
			if got := w.call(t.Context(), "pay", "42"); got.Reason != admit.Busy {
				t.Errorf("a duplicate got %+v, want the order to stay locked", got)
			}

			hang.open()
			synctest.Wait()
			reported := w.renewals.Load()
			time.Sleep(time.Minute)
			if later := w.renewals.Load() - reported; (reported == 0) != a.Streams || later != 0 {
				t.Errorf("%d renewals were stuck while the handler hung and %d later, want some except for a stream, and then none", reported, later)
			}
		})
	}
}

// Requests follow each other without a gap, so the key is locked for much longer than any of them.
func handlerEndsInTime(t *testing.T, a Adapter) {
	synctest.Test(t, func(t *testing.T) {
		w := watchForStuck(t, a, Options{Acquire: waitForFirst}, func(context.Context, *core.Locks) { time.Sleep(5*time.Minute - time.Second) })
		for range 3 {
			if got := w.call(t.Context(), "pay", "42"); !got.handled() {
				t.Errorf("got %+v, want a success", got)
			}
		}
		w.wantSilence("after three slow requests")
	})
}

func lockMayBeHeldForLong(t *testing.T, a Adapter) {
	for name, options := range map[string]Options{
		"WithMaxHold of an hour":          {Acquire: []core.Option{core.WithMaxHold(time.Hour)}},
		"WithMaxHold(Forever)":            {Acquire: []core.Option{core.WithMaxHold(core.Forever)}},
		"WithMaxHold(Forever), two locks": {Acquire: []core.Option{core.WithMaxHold(core.Forever)}, Cooldown: keep},
		"a permit":                        {Acquire: []core.Option{core.WithLimit(2)}},
	} {
		runInBubble(t, name, func(t *testing.T) {
			w := watchForStuck(t, a, options, func(ctx context.Context, _ *core.Locks) {
				time.Sleep(15 * time.Minute)
				if err := context.Cause(ctx); err != nil {
					t.Errorf("the handler's context has ended with %v, want it alive", err)
				}
			})
			if got := w.call(t.Context(), "pay", "42"); !got.handled() {
				t.Errorf("got %+v, want a success", got)
			}
			w.wantSilence("after 15 minutes")
		})
	}
}

func workOutlivesRequest(t *testing.T, a Adapter) {
	type work = func(context.Context) error
	runJob := func(ctx context.Context, locks *core.Locks, key string, fn work) error {
		return core.Do(ctx, locks, key, fn)
	}
	runLeader := func(ctx context.Context, locks *core.Locks, key string, fn work) error {
		return core.Lead(ctx, locks, key, fn)
	}

	for name, c := range map[string]struct {
		key string
		run func(context.Context, *core.Locks, string, work) error
	}{
		"a job":                      {"report", runJob},
		"a job on the request's key": {"order:42", runJob},
		"a leader":                   {"jobs", runLeader},
	} {
		runInBubble(t, name, func(t *testing.T) {
			finish, finished := newGate(), make(chan error, 1)
			w := watchForStuck(t, a, Options{}, func(ctx context.Context, locks *core.Locks) {
				started := newGate()
				go func() {
					finished <- c.run(context.WithoutCancel(ctx), locks, c.key, func(context.Context) error {
						started.open()
						<-finish
						return nil
					})
				}()
				<-started
			})
			if got := w.call(t.Context(), "pay", "42"); !got.handled() {
				t.Errorf("got %+v, want a success", got)
			}

			time.Sleep(15 * time.Minute)
			w.wantHeld(c.key)
			w.wantSilence("after 15 minutes")

			finish.open()
			if err := <-finished; err != nil {
				t.Errorf("the work ended with %v, want nil", err)
			}
		})
	}
}

// runInBubble runs a subtest on a fake clock.
func runInBubble(t *testing.T, name string, test func(t *testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}
