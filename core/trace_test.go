package core_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
)

// recordingTracer is a Tracer that records its events.
type recordingTracer struct {
	mu      sync.Mutex
	lines   []string
	held    int
	lowest  int
	waiting int
	last    core.AcquireEnd
}

type tracedKey struct{}

func (tracer *recordingTracer) add(format string, args ...any) {
	tracer.mu.Lock()
	defer tracer.mu.Unlock()
	tracer.lines = append(tracer.lines, fmt.Sprintf(format, args...))
}

func (tracer *recordingTracer) take() []string {
	tracer.mu.Lock()
	defer tracer.mu.Unlock()
	lines := tracer.lines
	tracer.lines = nil
	return lines
}

func (tracer *recordingTracer) sort() {
	tracer.mu.Lock()
	defer tracer.mu.Unlock()
	slices.Sort(tracer.lines)
}

func (tracer *recordingTracer) AcquireStart(ctx context.Context, e core.AcquireStart) context.Context {
	tracer.add("acquire %s", e.Key)
	return context.WithValue(ctx, tracedKey{}, true)
}

func (tracer *recordingTracer) AcquireEnd(ctx context.Context, e core.AcquireEnd) any {
	if ctx.Value(tracedKey{}) == nil {
		tracer.add("foreign context")
	}
	tracer.mu.Lock()
	tracer.last = e
	tracer.mu.Unlock()
	tracer.add("%s %s", e.Outcome, e.Key)
	return "mark of " + e.Key
}

func (tracer *recordingTracer) WaitStart(context.Context, string) { tracer.count(&tracer.waiting, 1) }
func (tracer *recordingTracer) WaitEnd(context.Context, string)   { tracer.count(&tracer.waiting, -1) }

func (tracer *recordingTracer) count(n *int, by int) {
	tracer.mu.Lock()
	defer tracer.mu.Unlock()
	*n += by
	tracer.lowest = min(tracer.lowest, tracer.held, tracer.waiting)
}

func (tracer *recordingTracer) HoldStart(e core.HoldStart) {
	tracer.count(&tracer.held, 1)
	tracer.add("hold %s", e.Key)
}

func (tracer *recordingTracer) HoldEnd(e core.HoldEnd) {
	tracer.count(&tracer.held, -1)
	tracer.add("end %s %v %s %v", e.Key, errors.Is(e.Cause, core.ErrLost), e.Reason, e.Mark)
}

func (tracer *recordingTracer) ReleaseStart(ctx context.Context, e core.ReleaseStart) context.Context {
	tracer.add("release %s %v", e.Key, e.Mark)
	return ctx
}
func (tracer *recordingTracer) ReleaseEnd(_ context.Context, e core.ReleaseEnd) {
	tracer.add("released %s %v", e.Key, e.HandOff)
}
func (tracer *recordingTracer) Renewed(e core.Renewal) {
	tracer.add("renewed %s %v %v", e.Key, e.Err == nil, e.Slack.Round(time.Second))
}

func TestTracer_EventOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracer := &recordingTracer{}
		locks := newLocks(t, core.Local(), core.WithTracer(tracer), core.WithTTL(3*time.Second))
		check := func(what string, want ...string) {
			t.Helper()
			synctest.Wait()
			if got := tracer.take(); !slices.Equal(got, want) {
				t.Errorf("%s:\n got %q\nwant %q", what, got, want)
			}
		}
		lease := acquire(t, locks, "k")
		if lease.Context().Value(tracedKey{}) != nil {
			t.Error("the Tracer's context got into the lease's")
		}
		check("acquire", "acquire k", "hold k", "acquired k")
		inner, err := locks.Acquire(lease.Context(), "k")
		if err != nil {
			t.Fatal(err)
		}
		release(t, inner)
		check("reentrant", "acquire k", "acquired k")
		locks.Acquire(t.Context(), "k")
		check("contended", "acquire k", "contended k")
		locks.Acquire(t.Context(), "k", core.WithWait(100*time.Millisecond))
		check("wait spent", "acquire k", "timeout k")
		if tracer.last.InGate != 100*time.Millisecond || tracer.last.Waited != 100*time.Millisecond || tracer.last.Attempts != 0 {
			t.Errorf("AcquireEnd is %+v, want InGate and Waited of 100 ms and no attempts", tracer.last)
		}
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(50*time.Millisecond, cancel)
		locks.Acquire(ctx, "k", core.WithWait(core.Forever))
		check("cancelled", "acquire k", "canceled k")
		go func() { acquire(t, locks, "k", core.WithWait(core.Forever)) }()
		synctest.Wait()
		tracer.take()
		release(t, lease)
		synctest.Wait()
		tracer.sort() // two goroutines report these
		check("the next waiter", "acquired k", "end k false  mark of k", "hold k", "release k mark of k", "released k false")
		time.Sleep(time.Second)
		check("renewal, two thirds of the TTL before the end", "renewed k true 2s")
		locks.ForceRelease(t.Context(), "k")
		check("forced", "end k true forced mark of k")
		lost := acquire(t, locks, "l", core.WithoutRenewal())
		time.Sleep(4 * time.Second)
		lost.Release(t.Context())
		lost.Release(t.Context())
		check("lost", "acquire l", "hold l", "acquired l", "end l true expired mark of l",
			"release l mark of l", "released l false")
		done := acquire(t, locks, "done", core.WithFingerprint("this"))
		if err := done.Complete(t.Context(), []byte("result"), time.Minute); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		tracer.take()
		locks.Acquire(t.Context(), "done", core.WithFingerprint("this"))
		check("the same work again", "acquire done", "replayed done")
		locks.Acquire(t.Context(), "done", core.WithFingerprint("other"))
		check("other work, which does not get the result", "acquire done", "contended done")
		if tracer.held != 0 || tracer.waiting != 0 || tracer.lowest < 0 {
			t.Errorf("held %d, waiting %d, lowest %d; want 0 and never below", tracer.held, tracer.waiting, tracer.lowest)
		}
	})
}

// A Release that hands the lock off goes to the releaser's Tracer, not to the next holder's.
func TestTracer_HandOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, next := &recordingTracer{}, &recordingTracer{}
		locks := newLocks(t, core.Local())
		lease := acquire(t, locks, "k", core.WithTracer(first))
		go func() { acquire(t, locks, "k", core.WithTracer(next), core.WithWait(core.Forever)) }()
		time.Sleep(time.Millisecond)
		release(t, lease)
		synctest.Wait()
		want := []string{"acquire k", "hold k", "acquired k", "release k mark of k", "end k false  mark of k", "released k true"}
		if got := first.take(); !slices.Equal(got, want) {
			t.Errorf("the first Tracer got\n %q, want\n %q", got, want)
		}
		if got, want := next.take(), []string{"acquire k", "hold k", "acquired k"}; !slices.Equal(got, want) {
			t.Errorf("the next Tracer got %q, want %q", got, want)
		}
	})
}

// Panics, double releases and losses leave the count of holds at 0.
func TestTracer_HoldsComeInPairs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracer := &recordingTracer{}
		locks := newLocks(t, core.Local(), core.WithTracer(tracer), core.WithTTL(20*time.Millisecond), core.WithoutRenewal())
		var wg sync.WaitGroup
		for i := range 200 {
			wg.Go(func() {
				defer func() { _ = recover() }()
				core.Do(t.Context(), locks, fmt.Sprint("k", i%20), func(ctx context.Context) error {
					lease, _ := core.FromContext(ctx)
					switch i % 4 {
					case 0:
						panic("in mid-lock")
					case 1:
						lease.Release(ctx)
					case 2:
						<-ctx.Done()
					}
					return nil
				}, core.WithWait(5*time.Second))
			})
		}
		wg.Wait()
		synctest.Wait() // expiries are reported in the background
		if tracer.held != 0 || tracer.waiting != 0 || tracer.lowest < 0 {
			t.Errorf("held %d, waiting %d, lowest %d; want 0 and never below", tracer.held, tracer.waiting, tracer.lowest)
		}
	})
}

// slowHoldEndTracer is a Tracer whose HoldEnd takes a second.
type slowHoldEndTracer struct{ recordingTracer }

func (*slowHoldEndTracer) HoldEnd(core.HoldEnd) { time.Sleep(time.Second) }

func TestLoss_CancelsBeforeTheNextHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local(), core.WithTracer(&slowHoldEndTracer{}), core.WithTTL(3*time.Second))
		first := acquire(t, locks, "k")
		canceledFirst := make(chan bool)
		go func() {
			next := acquire(t, locks, "k", core.WithWait(core.Forever))
			canceledFirst <- first.Context().Err() != nil
			release(t, next)
		}()
		synctest.Wait()
		if err := locks.ForceRelease(t.Context(), "k"); err != nil {
			t.Fatal(err)
		}
		if !<-canceledFirst {
			t.Error("the next holder started before the first one's context ended")
		}
		synctest.Wait()
		time.Sleep(2 * time.Second)
	})
}

func TestLoss_ContextEndsBeforeTheTracerReturns(t *testing.T) {
	for name, call := range map[string]func(*core.Lease) error{
		"Release": func(l *core.Lease) error { return l.Release(context.Background()) },
		"Extend":  func(l *core.Lease) error { return l.Extend(context.Background(), time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks := newLocks(t, core.Local(), core.WithTracer(&slowHoldEndTracer{}))
				lease := acquire(t, locks, "k", core.WithTTL(time.Second), core.WithoutRenewal())
				time.Sleep(1500 * time.Millisecond) // HoldEnd has been running for half a second
				wantErr(t, call(lease), core.ErrLost)
				wantErr(t, context.Cause(lease.Context()), core.ErrLost)
				time.Sleep(time.Second) // until HoldEnd returns
			})
		})
	}
}

// The second caller counts as waiting although it arrived before the backend's reply to the first.
func TestTracer_WaitBehindAFirstAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracer := &recordingTracer{}
		locks := newLocks(t, localWithLatency(time.Millisecond), core.WithTracer(tracer), core.WithWait(time.Minute))
		for range 2 {
			go func() {
				lease := acquire(t, locks, "k")
				time.Sleep(10 * time.Second)
				release(t, lease)
			}()
		}
		time.Sleep(time.Second)
		tracer.mu.Lock()
		if tracer.waiting != 1 {
			t.Errorf("%d wait, want 1", tracer.waiting)
		}
		tracer.mu.Unlock()
		time.Sleep(time.Minute)
	})
}

func TestTracer_HolderMark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend, tracer := core.Local(), &recordingTracer{}
		locks, remote := newLocks(t, backend, core.WithTracer(tracer)), newLocks(t, backend, core.WithTracer(tracer))
		check := func(what string, want any) {
			t.Helper()
			if got := tracer.last.HolderMark; got != want {
				t.Errorf("%s: HolderMark is %v, want %v", what, got, want)
			}
		}

		for _, mode := range []core.Option{nil, core.WithShared()} {
			lease := acquire(t, locks, "k", mode)
			check("uncontended", nil)
			_, _ = locks.Acquire(t.Context(), "k")
			check("refused", "mark of k")
			_, _ = remote.Acquire(t.Context(), "k")
			check("refused in another process", nil)

			time.AfterFunc(time.Second, func() { release(t, lease) })
			next := acquire(t, locks, "k", core.WithWait(time.Minute))
			// After a shared hold, the waiter can be refused once more when the engine has already
			// dropped that hold, and then has no mark.
			if isExclusive := mode == nil; isExclusive {
				check("served after a wait", "mark of k")
			}
			release(t, next)
		}
	})
}

// labelTracer is a Noter whose note is the label of the Acquire. It records each HolderNote by label.
type labelTracer struct {
	recordingTracer
	holderNotes sync.Map
}

type labelKey struct{}

func (*labelTracer) AcquireStart(ctx context.Context, e core.AcquireStart) context.Context {
	return context.WithValue(ctx, labelKey{}, e.Label)
}

func (*labelTracer) Note(ctx context.Context) string { return ctx.Value(labelKey{}).(string) }

func (tracer *labelTracer) AcquireEnd(_ context.Context, e core.AcquireEnd) any {
	tracer.holderNotes.Store(e.Label, e.HolderNote)
	return nil
}

// Only the first waiter of a process calls the backend. The others learn of the holder through it.
func TestTracer_HolderNoteOfQueuedWaiter(t *testing.T) {
	for name, c := range map[string]struct {
		remoteHolder bool
		delay, wait  time.Duration // of the second waiter
		want         string
	}{
		"it gives up":                         {true, time.Second, time.Second, "remote"},
		"it is served":                        {true, time.Second, time.Minute, "remote"},
		"it arrives during the first attempt": {true, time.Millisecond, time.Minute, "remote"},
		"the first attempt succeeds":          {false, time.Millisecond, time.Minute, "first"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				backend, tracer := core.Local(), &labelTracer{}
				locks := newLocks(t, withLatency(backend, 10*time.Millisecond), core.WithTracer(tracer))
				if c.remoteHolder {
					holder := acquire(t, newLocks(t, backend, core.WithTracer(tracer)), "k", core.WithLabel("remote"))
					time.AfterFunc(5*time.Second, func() { release(t, holder) })
				}

				go func() { release(t, acquire(t, locks, "k", core.WithLabel("first"), core.WithWait(time.Minute))) }()
				time.Sleep(c.delay)
				lease, _ := locks.Acquire(t.Context(), "k", core.WithLabel("second"), core.WithWait(c.wait))
				release(t, lease)
				if got, _ := tracer.holderNotes.Load("second"); got != c.want {
					t.Errorf("HolderNote is %q, want %q", got, c.want)
				}
				time.Sleep(time.Minute)
			})
		})
	}
}

// The hold is lost while the Tracer is still in HoldStart.
func TestTracer_HoldEndFollowsAcquireEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := &recordingTracer{}
		locks := newLocks(t, core.Local(), core.WithTracer(hookTracer(func(method string) {
			if method == "HoldStart" {
				time.Sleep(2 * time.Second)
			}
			calls.add("%s", method)
		})))

		acquire(t, locks, "k", core.WithTTL(time.Second), core.WithoutRenewal())
		want := []string{"AcquireStart", "Note", "HoldStart", "AcquireEnd", "HoldEnd"}
		if got := calls.take(); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
