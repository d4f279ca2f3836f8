package adaptertest

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// ReplayCases are about WithReplay. The order's ID stands for the client's idempotency key. The cases
// that only HTTP has are in replay_http.go.
var ReplayCases = Feature{
	needsReplay: true,
	common: []commonCase{
		{"fifty at once and fifty later get one response", duplicatesGetOneResponse},
		{"busy during the first", busyDuringFirstRequest},
		{"another request under the key", mismatchIsImmediate},
		{"a failure frees the key for the next waiter", failureFreesKey},
		{"a panic frees the key", replayPanics},
		{"the work goes on when its client hangs up", continuesAfterDisconnect},
		{"a detached handler ends with its lock, with the engine and at its deadline", detachedHandlerEnds},
		{"a response too large to store", tooLarge},
		{"the lock is lost, and the response is stored", storedAfterLoss},
		{"a slow backend does not delay the response", slowBackend},
		{"storing costs no extra round trip", noExtraRoundTrip},
	},
	http: []httpCase{
		{"what is stored", whatIsStored},
		{"what is the same request", sameRequest},
		{"HEAD, and no body", withoutBody},
		{"a truncated response", truncatedResponse},
		{"compressed outside", compressedOutside},
		{"compressed inside", compressedInside},
		{"typed at the flush", typeSniffedAtFlush},
		{"a key that was completed with the core API", foreignResult},
		{"an encoded body and another client", encodedForAnotherClient},
		{"values added to outer headers", addedHeaderValues},
		{"a mismatch is never stored", mismatchIsNeverStored},
		{"the handler sees its submission", handlerSeesSubmission},
	},
}

func (a Result) isReplayOf(first Result) bool {
	return a.handled() && a.Replayed && a.Text == first.Text
}

func duplicatesGetOneResponse(t *testing.T, a Adapter) {
	var runs atomic.Int32
	call := a.Serve(t, Service{Options: Options{Locker: a.locks(t), Replay: keep, Acquire: []core.Option{core.WithWait(waitTimeout)}},
		Handle: func(context.Context, string) error {
			runs.Add(1)
			time.Sleep(20 * time.Millisecond) // others may arrive meanwhile or later
			return nil
		}})
	results := make(chan Result, 50)
	for range 2 {
		var all sync.WaitGroup
		for range 50 {
			all.Go(func() { results <- call(t.Context(), "pay", "42") })
		}
		all.Wait()
		replayed := 0
		for range 50 {
			result := <-results
			if !result.handled() || result.Text != "run 1" {
				t.Errorf("%+v, want the first response", result)
			}
			if result.Replayed {
				replayed++
			}
		}
		if runs.Load() != 1 || replayed < 49 {
			t.Errorf("got %d runs and %d responses marked as replayed, want 1 and at least 49", runs.Load(), replayed)
		}
	}
	if result := call(t.Context(), "pay", "43"); result.Text != "run 2" || result.Replayed {
		t.Errorf("another key got %+v, want run 2, not replayed", result)
	}
}

func busyDuringFirstRequest(t *testing.T, a Adapter) {
	running, finish := make(chan struct{}), make(chan struct{})
	call := a.Serve(t, Service{Options: Options{Locker: a.locks(t), Replay: keep}, Handle: func(context.Context, string) error {
		running <- struct{}{}
		<-finish
		return nil
	}})
	first := make(chan Result, 1)
	go func() { first <- call(t.Context(), "pay", "42") }()
	wait(t, "the handler to start", running)
	if result := call(t.Context(), "pay", "42"); result.Reason != admit.Busy || result.RetryAfter != time.Second {
		t.Errorf("meanwhile: %+v, want busy", result)
	}
	close(finish)
	result := <-first
	if again := call(t.Context(), "pay", "42"); !again.isReplayOf(result) {
		t.Errorf("the first call got %+v and the retry %+v, want a replay of the first", result, again)
	}
}

// A mismatch is reported at once, because waiting would not help.
func mismatchIsImmediate(t *testing.T, a Adapter) {
	running, finish := make(chan struct{}, 2), make(chan struct{})
	call := a.Serve(t, Service{Options: Options{Locker: a.locks(t), Replay: keep, Acquire: []core.Option{core.WithWait(core.Forever)}},
		Handle: func(context.Context, string) error {
			running <- struct{}{}
			<-finish
			return nil
		}})
	first := make(chan Result, 1)
	go func() { first <- call(t.Context(), "pay", "42") }()
	wait(t, "the handler to start", running)
	wantMismatch := func(when string) {
		if result := call(t.Context(), "cancel", "42"); result.Reason != admit.Mismatch || result.RetryAfter != 0 {
			t.Errorf("%s the first: %+v, want a mismatch", when, result)
		}
	}
	wantMismatch("during")
	close(finish)
	if result := <-first; !result.handled() {
		t.Errorf("the first call got %+v, want the handler to run", result)
	}
	wantMismatch("after")
}

func failureFreesKey(t *testing.T, a Adapter) {
	var runs, at atomic.Int32
	call := a.Serve(t, Service{Options: Options{Locker: a.locks(t), Replay: keep, Acquire: []core.Option{core.WithWait(waitTimeout)}},
		Handle: func(context.Context, string) error {
			defer at.Add(-1)
			if at.Add(1) > 1 {
				t.Error("two at work")
			}
			time.Sleep(5 * time.Millisecond)
			if runs.Add(1) <= 3 {
				return ErrFailed
			}
			return nil
		}})
	var all sync.WaitGroup
	var failed, handled atomic.Int32
	for range 10 {
		all.Go(func() {
			if result := call(t.Context(), "pay", "42"); result.Failed {
				failed.Add(1)
			} else if result.handled() && result.Text == "run 1" {
				handled.Add(1)
			}
		})
	}
	all.Wait()
	if runs.Load() != 4 || failed.Load() != 3 || handled.Load() != 7 {
		t.Errorf("%d runs, %d failures and %d successes; want 4, 3 and 7", runs.Load(), failed.Load(), handled.Load())
	}
}

func replayPanics(t *testing.T, a Adapter) {
	var runs atomic.Int32
	call := a.Serve(t, Service{Options: Options{Locker: a.locks(t), Replay: keep}, Handle: func(context.Context, string) error {
		if runs.Add(1) == 1 {
			panic("test panic")
		}
		return nil
	}})
	if result := call(t.Context(), "pay", "42"); !result.Failed {
		t.Errorf("got %+v, want a failure from the recovery of the panic", result)
	}
	if result := call(t.Context(), "pay", "42"); !result.handled() || result.Replayed {
		t.Errorf("after the panic: got %+v, want the handler to run again", result)
	}
}

func continuesAfterDisconnect(t *testing.T, a Adapter) {
	running, finish := make(chan struct{}), make(chan struct{})
	var runs atomic.Int32
	call := a.Serve(t, Service{Options: Options{Locker: a.locks(t), Replay: keep, Acquire: []core.Option{core.WithWait(waitTimeout)}},
		Handle: func(ctx context.Context, _ string) error {
			runs.Add(1)
			close(running)
			<-finish
			return ctx.Err()
		}})
	ctx, hangUp := context.WithCancel(t.Context())
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		call(ctx, "pay", "42")
	}()
	wait(t, "the handler to start", running)
	hangUp()
	wait(t, "the canceled request to return", gone)
	time.Sleep(20 * time.Millisecond) // the server may or may not have noticed by now
	close(finish)
	if result := call(t.Context(), "pay", "42"); !result.handled() || !result.Replayed || runs.Load() != 1 {
		t.Errorf("the retry got %+v after %d runs, want a replayed success after 1", result, runs.Load())
	}
}

func detachedHandlerEnds(t *testing.T, a Adapter) {
	// causeAfter returns why the handler's context ended after end, or nil if no handler ran.
	causeAfter := func(t *testing.T, deadline time.Duration, end func(*core.Locks) error) error {
		locks := a.locks(t)
		causes := make(chan error, 1)
		options := Options{Locker: locks, Replay: keep, Acquire: []core.Option{core.WithTTL(time.Second)}}
		if deadline > 0 {
			options.Acquire = nil
		}
		call := a.Serve(t, Service{Deadline: deadline, Options: options, Handle: func(ctx context.Context, _ string) error {
			if err := end(locks); err != nil {
				t.Error(err)
			}
			select {
			case <-ctx.Done():
			case <-time.After(waitTimeout):
			}
			causes <- context.Cause(ctx)
			return ErrFailed
		}})

		call(t.Context(), "pay", "42")
		select {
		case cause := <-causes:
			return cause
		default:
			return nil
		}
	}
	wantCause := func(t *testing.T, got, want error) {
		if !errors.Is(got, want) {
			t.Errorf("the context ended with %v, want %v", got, want)
		}
	}

	t.Run("lock", func(t *testing.T) {
		lose := func(locks *core.Locks) error { return a.lose(t.Context(), locks, "order:42") }
		wantCause(t, causeAfter(t, 0, lose), core.ErrLost)
	})
	t.Run("engine", func(t *testing.T) {
		closeLocks := func(locks *core.Locks) error { go locks.Close(t.Context()); return nil }
		wantCause(t, causeAfter(t, 0, closeLocks), core.ErrClosed)
	})
	t.Run("deadline", func(t *testing.T) {
		// On a loaded machine a short deadline may pass before the handler has started.
		var cause error
		for deadline := 50 * time.Millisecond; cause == nil && deadline < waitTimeout; deadline *= 2 {
			cause = causeAfter(t, deadline, func(*core.Locks) error { return nil })
		}
		wantCause(t, cause, context.DeadlineExceeded)
	})
}

func tooLarge(t *testing.T, a Adapter) {
	call := a.Serve(t, Service{Options: Options{Locker: a.locks(t), Replay: keep, MaxReplay: 1}, Handle: succeed})
	if result := call(t.Context(), "pay", "42"); !result.handled() || result.Text != "run 1" {
		t.Errorf("the first call got %+v, want the response run 1", result)
	}
	if result := call(t.Context(), "pay", "42"); result.Reason != admit.Completed || result.RetryAfter != 0 {
		t.Errorf("%+v, want completed, and no advice to retry", result)
	}
}

func storedAfterLoss(t *testing.T, a Adapter) {
	locks := a.locks(t)
	for order, maxReplay := range map[string]int{"1": 0, "2": 1} { // the response to 2 is too large to store
		call := a.Serve(t, Service{Options: Options{Locker: locks, Replay: keep, MaxReplay: maxReplay, Acquire: []core.Option{core.WithTTL(time.Second)}},
			Handle: func(ctx context.Context, _ string) error {
				if err := a.lose(t.Context(), locks, "order:"+order); err != nil {
					t.Error(err)
				}
				<-ctx.Done()
				return nil
			}})
		if first := call(t.Context(), "pay", order); !first.handled() {
			t.Errorf("the first call got %+v, want the handler's own response", first)
		}
		if again := call(t.Context(), "pay", order); maxReplay == 0 && !again.Replayed || maxReplay > 0 && again.Reason != admit.Completed {
			t.Errorf("order %s: the retry got %+v, want a replay, or the reason completed if the response is too large to store", order, again)
		}
	}
}

// blockingBackend is a backend whose releases block until its gate is opened.
type blockingBackend struct {
	core.Backend
	gate
}

func (s blockingBackend) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	<-s.gate
	return s.Backend.Release(ctx, h, after)
}

func slowBackend(t *testing.T, a Adapter) {
	store := blockingBackend{core.Local(), newGate()}
	locks, err := core.New(store)
	if err != nil {
		t.Fatal(err)
	}
	call := a.Serve(t, Service{Options: Options{Locker: locks, Replay: keep}, Handle: succeed})
	began := time.Now()
	first := call(t.Context(), "pay", "42")
	if took := time.Since(began); !first.handled() || took < 100*time.Millisecond {
		t.Errorf("%+v after %v, want 100 ms or a little more", first, took)
	}
	if again := call(t.Context(), "pay", "42"); !again.isReplayOf(first) {
		t.Errorf("meanwhile: got %+v, want a replay of %+v", again, first)
	}
	store.open()
	if err := locks.Close(t.Context()); err != nil {
		t.Error(err)
	}
	other, err := core.New(store.Backend)
	if err != nil {
		t.Fatal(err)
	}
	var kept *core.NotAcquiredError
	if _, err := other.Acquire(t.Context(), "order:42"); !errors.As(err, &kept) || len(kept.Result) == 0 {
		t.Errorf("after the engine's end: Acquire returned %v, want a NotAcquiredError with the stored result", err)
	}
}

// countingBackend is a backend that counts its calls.
type countingBackend struct {
	core.Backend
	roundTrips *atomic.Int32
}

func (c countingBackend) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	c.roundTrips.Add(1)
	return c.Backend.Acquire(ctx, h)
}

func (c countingBackend) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	c.roundTrips.Add(1)
	return c.Backend.Release(ctx, h, after)
}

func noExtraRoundTrip(t *testing.T, a Adapter) {
	store := countingBackend{core.Local(), new(atomic.Int32)}
	locks, err := core.New(store)
	if err != nil {
		t.Fatal(err)
	}
	call := a.Serve(t, Service{Options: Options{Locker: locks, Replay: keep}, Handle: succeed})
	for i, want := range []int32{2, 1, 1} { // the lock is acquired and released, then only looked up
		before := store.roundTrips.Load()
		result := call(t.Context(), "pay", "42")

		// On a loaded machine the response may overtake the release.
		testwait.Until(t, "the round trips", func() bool { return store.roundTrips.Load()-before >= want })
		if !result.handled() || store.roundTrips.Load()-before != want {
			t.Errorf("request %d: %+v in %d round trips, want %d", i+1, result, store.roundTrips.Load()-before, want)
		}
	}
	if err := locks.Close(t.Context()); err != nil {
		t.Error(err)
	}
}
