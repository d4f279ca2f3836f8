package adaptertest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// waitTimeout is how long a test waits for something that must happen.
const waitTimeout = 10 * time.Second

// Run runs the cases that every adapter must pass.
func Run(t *testing.T, a Adapter) {
	for _, c := range []struct {
		name string
		run  func(*testing.T, Adapter)
	}{
		{"one of fifty runs", oneOfFiftyRuns},
		{"two orders side by side", differentKeysRunConcurrently},
		{"a panic frees the key", panicFreesKey},
		{"a client that hangs up does not free the key", disconnectKeepsKey},
		{"retry advice", retryAdvice},
		{"cooldown after success only", cooldown},
		{"backend down is not busy", backendDown},
		{"other errors of the lock", lockErrors},
		{"a client that disconnects leaves the queue", disconnectLeavesQueue},
		{"the server's deadline ends the wait", serverDeadline},
		{"cooldown of an operation", cooldownPerRoute},
		{"a cooldown and a lock", cooldownAndLock},
		{"lease lost under the handler", leaseLost},
		{"a handler reports a lost lock", handlerReportsLoss},
		{"degraded leases", degraded},
		{"a wait that is served", waiterIsServed},
		{"a lock that was not needed", noLease},
		{"no locker, and the default one", defaultLocker},
	} {
		t.Run(c.name, func(t *testing.T) { c.run(t, a) })
	}
	if a.Streams {
		return
	}
	for _, c := range replayCases {
		t.Run("replay: "+c.name, func(t *testing.T) { c.run(t, a) })
	}
}

func oneOfFiftyRuns(t *testing.T, a Adapter) {
	var runs, busy, handled atomic.Int32
	gate := newGate()
	call := a.Serve(t, Service{Options: Options{Locker: a.locks(t)}, Handle: gate.handle(&runs)})
	var all sync.WaitGroup
	for range 50 {
		all.Go(func() {
			switch result := call(t.Context(), "pay", "42"); {
			case result.handled():
				handled.Add(1)
			case result.Reason == admit.Busy:
				busy.Add(1)
			default:
				t.Errorf("result: %+v", result)
			}
		})
	}
	testwait.Until(t, "49 refusals", func() bool { return busy.Load() == 49 })
	gate.open()
	all.Wait()
	if runs.Load() != 1 || handled.Load() != 1 {
		t.Errorf("%d runs, %d handled; want 1 and 1", runs.Load(), handled.Load())
	}
	if again := call(t.Context(), "pay", "42"); !again.handled() {
		t.Errorf("afterwards: %+v", again)
	}
}

func differentKeysRunConcurrently(t *testing.T, a Adapter) {
	var runs atomic.Int32
	gate := newGate()
	call := a.Serve(t, Service{Options: Options{Locker: a.locks(t)}, Handle: gate.handle(&runs)})
	var all sync.WaitGroup
	for _, id := range []string{"1", "2"} {
		all.Go(func() {
			if result := call(t.Context(), "pay", id); !result.handled() {
				t.Errorf("order %s: %+v", id, result)
			}
		})
	}
	testwait.Until(t, "both to run", func() bool { return runs.Load() == 2 })
	if result := call(t.Context(), "cancel", "1"); result.Reason != admit.Busy {
		t.Errorf("another operation on order 1: %+v, want busy", result)
	}
	gate.open()
	all.Wait()
}

func panicFreesKey(t *testing.T, a Adapter) {
	locks := a.locks(t)
	var panics atomic.Bool
	panics.Store(true)
	call := a.Serve(t, Service{
		Options: Options{Locker: locks, Cooldown: time.Minute},
		Handle: func(context.Context, string) error {
			if panics.Load() {
				panic("test panic")
			}
			return nil
		},
	})
	if result := call(t.Context(), "pay", "42"); !result.Failed {
		t.Errorf("the panic did not reach the recovery: %+v", result)
	}
	wantFree(t, locks, "order:42")
	panics.Store(false)
	if result := call(t.Context(), "pay", "42"); !result.handled() {
		t.Errorf("afterwards: %+v", result)
	}
}

func disconnectKeepsKey(t *testing.T, a Adapter) {
	locks := a.locks(t)
	running, finish := make(chan struct{}), make(chan struct{})
	call := a.Serve(t, Service{Options: Options{Locker: locks}, Handle: func(ctx context.Context, _ string) error {
		close(running)
		<-ctx.Done() // the client has gone
		<-finish
		return ctx.Err()
	}})
	ctx, cancel := context.WithCancel(t.Context())
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		call(ctx, "pay", "42")
	}()
	wait(t, running)
	cancel()
	wait(t, gone)
	if result := call(t.Context(), "pay", "42"); result.Reason != admit.Busy {
		t.Errorf("while the handler runs: %+v, want busy", result)
	}
	close(finish)
	wantFree(t, locks, "order:42")
}

func retryAdvice(t *testing.T, a Adapter) {
	held := func(left time.Duration) core.Locker {
		return RefusingLocker(&core.NotAcquiredError{Key: "order:42", RetryAfter: left})
	}
	for _, c := range []struct {
		name   string
		locker core.Locker
		set    time.Duration
		want   time.Duration
	}{
		{"1 s unless set", held(30 * time.Second), 0, time.Second},
		{"1 s where nothing is known", held(0), 0, time.Second},
		{"as configured", held(30 * time.Second), 7 * time.Second, 7 * time.Second},
		{"never beyond the holder's lease", held(2200 * time.Millisecond), 7 * time.Second, 2200 * time.Millisecond},
		{"nor what is usual", held(300 * time.Millisecond), 0, 300 * time.Millisecond},
		{"what is left of a cooldown", RefusingLocker(&core.NotAcquiredError{Completed: true, RetryAfter: 4100 * time.Millisecond}),
			time.Second, 4100 * time.Millisecond},
		{"backend down", RefusingLocker(core.ErrUnavailable), 3 * time.Second, 3 * time.Second},
		{"what is left of a quarantine", RefusingLocker(&core.QuarantineError{RetryAfter: 41 * time.Second}), time.Second, 41 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			call := a.Serve(t, Service{Options: Options{Locker: c.locker, RetryAfter: c.set}, Handle: succeed})
			result := call(t.Context(), "pay", "42")
			if roundedUp := (c.want + time.Second - 1).Truncate(time.Second); result.RetryAfter != c.want &&
				result.RetryAfter != roundedUp {
				t.Errorf("retry after %v, want %v: %+v", result.RetryAfter, c.want, result)
			}
		})
	}
}

func cooldown(t *testing.T, a Adapter) {
	var outcome atomic.Value
	set := func(err error) { outcome.Store(&err) }
	locks := a.locks(t)
	call := a.Serve(t, Service{
		Options: Options{Locker: locks, Cooldown: time.Minute},
		Handle:  func(context.Context, string) error { return *outcome.Load().(*error) },
	})
	for _, failure := range []error{ErrFailed, errors.New("the server's fault")} {
		set(failure)
		for range 2 {
			if result := call(t.Context(), "pay", "42"); !result.Failed {
				t.Errorf("after %v: %+v, want it to run at once", failure, result)
			}
		}
	}
	set(nil)
	if result := call(t.Context(), "pay", "42"); !result.handled() {
		t.Fatalf("first: %+v", result)
	}
	result := call(t.Context(), "pay", "42")
	if result.Reason != admit.Completed || result.RetryAfter <= 50*time.Second || result.RetryAfter > time.Minute {
		t.Errorf("second: %+v, want completed, and what is left of a minute", result)
	}
	if result := call(t.Context(), "pay", "43"); !result.handled() {
		t.Errorf("another order: %+v", result)
	}
}

func backendDown(t *testing.T, a Adapter) {
	for _, err := range []error{core.ErrUnavailable, core.ErrClosed, core.ErrTooManyWaiters,
		fmt.Errorf("%w: %w", core.ErrUnavailable, context.DeadlineExceeded)} {
		call := a.Serve(t, Service{Options: Options{Locker: RefusingLocker(err)}, Handle: succeed})
		if result := call(t.Context(), "pay", "42"); result.Reason != admit.Unavailable {
			t.Errorf("%v: %+v, want unavailable", err, result)
		}
	}
}

func lockErrors(t *testing.T, a Adapter) {
	for _, err := range []error{core.ErrConflict, core.ErrInvalidOption, core.ErrDenied, errors.New("of a Locker's own")} {
		call := a.Serve(t, Service{Options: Options{Locker: RefusingLocker(err)}, Handle: succeed})
		if result := call(t.Context(), "pay", "42"); result.Reason != admit.Misuse {
			t.Errorf("%v: %+v, want misuse", err, result)
		}
	}
}

func disconnectLeavesQueue(t *testing.T, a Adapter) {
	for _, replay := range []time.Duration{0, time.Minute} { // with which the handler would outlive its client
		if replay > 0 && a.Streams {
			continue
		}
		locks := a.locks(t)
		locker := &watchedLocker{Locker: locks, calls: make(chan struct{}, 1), errs: make(chan error, 1)}
		call := a.Serve(t, Service{
			Options: Options{Locker: locker, Replay: replay, Acquire: []core.Option{core.WithWait(core.Forever)}}, Handle: succeed,
		})
		holder := hold(t, locks, "order:42")
		ctx, cancel := context.WithCancel(t.Context())
		gone := make(chan struct{})
		go func() {
			defer close(gone)
			call(ctx, "pay", "42")
		}()
		wait(t, locker.calls)
		cancel()
		wait(t, gone)
		locker.wantCanceled(t)
		release(t, holder)
	}
}

func serverDeadline(t *testing.T, a Adapter) {
	locks := a.locks(t)
	call := a.Serve(t, Service{
		Options:  Options{Locker: locks, Acquire: []core.Option{core.WithWait(core.Forever)}},
		Handle:   succeed,
		Deadline: 50 * time.Millisecond,
	})
	holder := hold(t, locks, "order:42")
	result := call(t.Context(), "pay", "42")
	// On the wire a deadline may look like any other reason to come again later.
	if result.Reason != admit.Deadline && (result.Reason != admit.Unavailable || result.RetryAfter != time.Second) {
		t.Errorf("%+v, want a rejection for the deadline", result)
	}
	release(t, holder)
}

// The lock belongs to the resource, and the cooldown to the operation.
func cooldownPerRoute(t *testing.T, a Adapter) {
	for order, perRoute := range map[string]bool{"1": false, "2": true} {
		call := a.Serve(t, Service{
			Options: Options{Locker: a.locks(t), Cooldown: time.Minute, PerRoute: perRoute}, Handle: succeed,
		})
		if result := call(t.Context(), "pay", order); !result.handled() {
			t.Fatalf("pay: %+v", result)
		}
		if result := call(t.Context(), "cancel", order); !result.handled() {
			t.Errorf("cancel after pay, per route %v: %+v", perRoute, result)
		}
		for _, op := range []string{"pay", "cancel"} {
			if result := call(t.Context(), op, order); result.Reason != admit.Completed {
				t.Errorf("%s again, per route %v: %+v, want completed", op, perRoute, result)
			}
		}
	}
}

// While one operation holds the resource the others are busy, but a duplicate of a finished one is
// completed.
func cooldownAndLock(t *testing.T, a Adapter) {
	running, finish := make(chan struct{}), make(chan struct{})
	call := a.Serve(t, Service{Options: Options{Locker: a.locks(t), Cooldown: time.Minute}, Handle: func(context.Context, string) error {
		running <- struct{}{}
		<-finish
		return nil
	}})
	for _, c := range []struct {
		op     string
		others map[string]admit.Reason // while it runs
	}{
		{"pay", map[string]admit.Reason{"pay": admit.Busy, "cancel": admit.Busy}},
		{"cancel", map[string]admit.Reason{"pay": admit.Completed, "cancel": admit.Busy}},
	} {
		first := make(chan Result, 1)
		go func() { first <- call(t.Context(), c.op, "42") }()
		wait(t, running)
		for op, want := range c.others {
			if result := call(t.Context(), op, "42"); result.Reason != want {
				t.Errorf("%s while %s runs: %+v, want %v", op, c.op, result, want)
			}
		}
		finish <- struct{}{}
		if result := <-first; !result.handled() {
			t.Errorf("%s: %+v", c.op, result)
		}
	}
}

func leaseLost(t *testing.T, a Adapter) {
	locks := a.locks(t)
	causes := make(chan error, 1)
	var responds atomic.Bool
	call := a.Serve(t, Service{
		Options: Options{Locker: locks, Cooldown: time.Minute, RetryAfter: 7 * time.Second,
			Acquire: []core.Option{core.WithTTL(time.Second)}},
		Handle: func(ctx context.Context, _ string) error {
			if err := a.lose(t.Context(), locks, "order:42"); err != nil {
				t.Errorf("losing the lease: %v", err)
			}
			select {
			case <-ctx.Done():
			case <-time.After(waitTimeout):
			}
			causes <- context.Cause(ctx)
			if responds.Load() {
				return nil
			}
			return ctx.Err()
		},
	})
	for _, responded := range []bool{true, false} {
		responds.Store(responded)
		result := call(t.Context(), "pay", "42")
		if cause := <-causes; !errors.Is(cause, core.ErrLost) {
			t.Errorf("the context ended with %v, want ErrLost", cause)
		}
		if responded && !result.handled() {
			t.Errorf("the response was replaced: %+v", result)
		}
		if !responded && !result.lost(7*time.Second) {
			t.Errorf("a returned cancellation: %+v, want a retry after 7 s", result)
		}
		wantFree(t, locks, "order:42")
	}
}

// lost reports whether the client is advised to retry because a lock was lost.
func (a Result) lost(after time.Duration) bool {
	return (a.Reason == admit.Unavailable || a.Reason == admit.LeaseLost) && a.RetryAfter == after
}

// A handler may itself report the end of a lock, whether the middleware's or its own.
func handlerReportsLoss(t *testing.T, a Adapter) {
	if a.NoHandlerErrors {
		t.Skip("the handlers of this framework return no error, so none can report a lost lock")
	}
	for _, err := range []error{core.ErrLost, core.ErrMaxHold, core.ErrClosed} {
		for _, returned := range []error{err, fmt.Errorf("pay: %w", err), errors.Join(errors.New("query"), err)} {
			call := a.Serve(t, Service{Options: Options{Locker: a.locks(t), Cooldown: time.Minute},
				Handle: func(context.Context, string) error { return returned }})
			for range 2 {
				if result := call(t.Context(), "pay", "42"); !result.lost(time.Second) {
					t.Errorf("%v: %+v, want a retry", returned, result)
				}
			}
		}
	}
}

func degraded(t *testing.T, a Adapter) {
	locks, err := core.New(alwaysDegraded{core.Local()})
	if err != nil {
		t.Fatal(err)
	}
	for _, refuse := range []bool{false, true} {
		call := a.Serve(t, Service{Options: Options{Locker: locks, RefuseDegraded: refuse}, Handle: succeed})
		for range 2 { // the second finds a key that the first has freed
			result := call(t.Context(), "pay", "42")
			if refuse && result.Reason != admit.Unavailable || !refuse && !result.handled() {
				t.Errorf("refuse %v: %+v", refuse, result)
			}
		}
		holder := hold(t, locks, "order:42") // as another request that is about to be refused
		if result := call(t.Context(), "pay", "42"); refuse != (result.Reason == admit.Unavailable) {
			t.Errorf("refuse %v: a degraded lock is in the way: %+v", refuse, result)
		}
		release(t, holder)
	}
}

func waiterIsServed(t *testing.T, a Adapter) {
	locks := a.locks(t)
	locker := &watchedLocker{Locker: locks, calls: make(chan struct{}, 1), errs: make(chan error, 1)}
	call := a.Serve(t, Service{
		Options: Options{Locker: locker, Acquire: []core.Option{core.WithWait(waitTimeout)}}, Handle: succeed,
	})
	holder := hold(t, locks, "order:42")
	results := make(chan Result, 1)
	go func() { results <- call(t.Context(), "pay", "42") }()
	wait(t, locker.calls)
	release(t, holder)
	if result := <-results; !result.handled() {
		t.Errorf("%+v", result)
	}
}

func noLease(t *testing.T, a Adapter) {
	call := a.Serve(t, Service{
		Options: Options{Locker: noOpLocker, Cooldown: time.Second, RefuseDegraded: true},
		Handle: func(ctx context.Context, _ string) error {
			if ctx.Done() == nil {
				return errors.New("not the context of the call")
			}
			return nil
		},
	})
	if result := call(t.Context(), "pay", "42"); !result.handled() {
		t.Errorf("%+v", result)
	}
}

func defaultLocker(t *testing.T, a Adapter) {
	before := core.Default()
	defer core.SetDefault(before)
	call := a.Serve(t, Service{Handle: succeed})
	core.SetDefault(nil)
	if result := call(t.Context(), "pay", "42"); result.Reason != admit.Misuse {
		t.Errorf("without a locker: %+v, want misuse", result)
	}
	core.SetDefault(a.locks(t))
	if result := call(t.Context(), "pay", "42"); !result.handled() {
		t.Errorf("with the default one: %+v", result)
	}
}
