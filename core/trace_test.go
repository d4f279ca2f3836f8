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
	"github.com/latchkit/latchkit/core/driver"
)

// journal is a Tracer that records its events.
type journal struct {
	mu      sync.Mutex
	lines   []string
	held    int
	lowest  int
	waiting int
	last    core.AcquireEnd
}

type tracedKey struct{}

func (j *journal) add(format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lines = append(j.lines, fmt.Sprintf(format, args...))
}

func (j *journal) take() []string {
	j.mu.Lock()
	defer j.mu.Unlock()
	lines := j.lines
	j.lines = nil
	return lines
}

func (j *journal) sort() {
	j.mu.Lock()
	defer j.mu.Unlock()
	slices.Sort(j.lines)
}

func (j *journal) AcquireStart(ctx context.Context, e core.AcquireStart) context.Context {
	j.add("acquire %s", e.Key)
	return context.WithValue(ctx, tracedKey{}, true)
}

func (j *journal) AcquireEnd(ctx context.Context, e core.AcquireEnd) any {
	if ctx.Value(tracedKey{}) == nil {
		j.add("foreign context")
	}
	j.mu.Lock()
	j.last = e
	j.mu.Unlock()
	j.add("%s %s", e.Outcome, e.Key)
	return "mark of " + e.Key
}

func (j *journal) WaitStart(context.Context, string) { j.count(&j.waiting, 1) }
func (j *journal) WaitEnd(context.Context, string)   { j.count(&j.waiting, -1) }

func (j *journal) count(n *int, by int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	*n += by
	j.lowest = min(j.lowest, j.held, j.waiting)
}

func (j *journal) HoldStart(e core.HoldStart) {
	j.count(&j.held, 1)
	j.add("hold %s", e.Key)
}

func (j *journal) HoldEnd(e core.HoldEnd) {
	j.count(&j.held, -1)
	j.add("end %s %v %s %v", e.Key, errors.Is(e.Cause, core.ErrLost), e.Reason, e.Mark)
}

func (j *journal) ReleaseStart(ctx context.Context, e core.ReleaseStart) context.Context {
	j.add("release %s %v", e.Key, e.Mark)
	return ctx
}
func (j *journal) ReleaseEnd(_ context.Context, e core.ReleaseEnd) {
	j.add("released %s %v", e.Key, e.HandOff)
}
func (j *journal) Renewed(e core.Renewal) {
	j.add("renewed %s %v %v", e.Key, e.Err == nil, e.Slack.Round(time.Second))
}

func TestTracer_EventOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := &journal{}
		locks := newLocks(t, core.Local(), core.WithTracer(j), core.WithTTL(3*time.Second))
		check := func(what string, want ...string) {
			t.Helper()
			synctest.Wait()
			if got := j.take(); !slices.Equal(got, want) {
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
		check("re-entry", "acquire k", "acquired k")
		locks.Acquire(t.Context(), "k")
		check("contended", "acquire k", "contended k")
		locks.Acquire(t.Context(), "k", core.WithWait(100*time.Millisecond))
		check("wait spent", "acquire k", "timeout k")
		if j.last.InGate != 100*time.Millisecond || j.last.Waited != 100*time.Millisecond || j.last.Attempts != 0 {
			t.Errorf("the wait was %+v", j.last)
		}
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(50*time.Millisecond, cancel)
		locks.Acquire(ctx, "k", core.WithWait(core.Forever))
		check("cancelled", "acquire k", "canceled k")
		go func() { acquire(t, locks, "k", core.WithWait(core.Forever)) }()
		synctest.Wait()
		j.take()
		release(t, lease)
		synctest.Wait()
		j.sort() // two goroutines report these
		check("the next in line", "acquired k", "end k false  mark of k", "hold k", "release k mark of k", "released k false")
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
		if err := done.Complete(t.Context(), []byte("answer"), time.Minute); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		j.take()
		locks.Acquire(t.Context(), "done", core.WithFingerprint("this"))
		check("the same work again", "acquire done", "replayed done")
		locks.Acquire(t.Context(), "done", core.WithFingerprint("other"))
		check("other work, which does not get the result", "acquire done", "contended done")
		if j.held != 0 || j.waiting != 0 || j.lowest < 0 {
			t.Errorf("held %d, waiting %d, lowest %d; want 0 and never below", j.held, j.waiting, j.lowest)
		}
	})
}

// A Release that hands the lock off goes to the releaser's Tracer, not to the next holder's.
func TestTracer_HandOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, next := &journal{}, &journal{}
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
	j := &journal{}
	locks := newLocks(t, core.Local(), core.WithTracer(j), core.WithTTL(20*time.Millisecond), core.WithoutRenewal())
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
	eventually(t, time.Second, "nothing is held, and nobody waits", func() bool { // expiries are reported in the background
		j.mu.Lock()
		defer j.mu.Unlock()
		return j.held == 0 && j.waiting == 0
	})
	if j.lowest < 0 {
		t.Errorf("the count went down to %d", j.lowest)
	}
}

// slowEnd is a Tracer whose HoldEnd takes a second.
type slowEnd struct{ journal }

func (*slowEnd) HoldEnd(core.HoldEnd) { time.Sleep(time.Second) }

func TestLoss_CancelsBeforeTheNextHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local(), core.WithTracer(&slowEnd{}), core.WithTTL(3*time.Second))
		first := acquire(t, locks, "k")
		told := make(chan bool)
		go func() {
			next := acquire(t, locks, "k", core.WithWait(core.Forever))
			told <- first.Context().Err() != nil
			release(t, next)
		}()
		synctest.Wait()
		if err := locks.ForceRelease(t.Context(), "k"); err != nil {
			t.Fatal(err)
		}
		if !<-told {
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
				locks := newLocks(t, core.Local(), core.WithTracer(&slowEnd{}))
				lease := acquire(t, locks, "k", core.WithTTL(time.Second), core.WithoutRenewal())
				time.Sleep(1500 * time.Millisecond) // HoldEnd has been running for half a second
				wantErr(t, call(lease), core.ErrLost)
				wantErr(t, context.Cause(lease.Context()), core.ErrLost)
				time.Sleep(time.Second) // until HoldEnd returns
			})
		})
	}
}

type slowRelease struct {
	journal
	ended chan struct{}
	leave chan struct{}
}

func (s *slowRelease) ReleaseEnd(context.Context, core.ReleaseEnd) {
	select {
	case s.ended <- struct{}{}:
		<-s.leave
	default:
	}
}

// Span processors may export when a span ends. Other calls do not wait for that.
func TestTracer_SlowReleaseEndBlocksNobody(t *testing.T) {
	tracer := &slowRelease{ended: make(chan struct{}, 1), leave: make(chan struct{})}
	locks := newLocks(t, core.Local(), core.WithTracer(tracer))
	first := acquire(t, locks, "a")
	released := make(chan struct{})
	go func() {
		defer close(released)
		_ = first.Release(context.Background())
	}()
	<-tracer.ended
	others := make(chan struct{})
	go func() {
		defer close(others)
		locks.Leases()
	}()
	select {
	case <-others:
	case <-time.After(time.Second):
		t.Error("the engine is blocked while the Tracer runs")
	}
	close(tracer.leave)
	<-released
	<-others
}

// The second caller counts as waiting although it arrived before the backend's reply to the first.
func TestTracer_WaitBehindAFirstAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := &journal{}
		locks := newLocks(t, bent{core.Local(), func(string, driver.Hold) error {
			time.Sleep(time.Millisecond)
			return nil
		}}, core.WithTracer(j), core.WithWait(time.Minute))
		for range 2 {
			go func() {
				lease := acquire(t, locks, "k")
				time.Sleep(10 * time.Second)
				release(t, lease)
			}()
		}
		time.Sleep(time.Second)
		j.mu.Lock()
		if j.waiting != 1 {
			t.Errorf("%d wait, want 1", j.waiting)
		}
		j.mu.Unlock()
		time.Sleep(time.Minute)
	})
}

func TestTracer_HolderMark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend, tracer := core.Local(), &journal{}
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
			check("served after a wait", "mark of k")
			release(t, next)
		}
	})
}

// The hold is lost while the Tracer is still in HoldStart.
func TestTracer_HoldEndFollowsAcquireEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := &journal{}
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
