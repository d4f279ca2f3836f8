package core_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// completedState returns the refusal for a key that must be completed.
func completedState(t *testing.T, locks *core.Locks, key string, opts ...core.Option) *core.NotAcquiredError {
	t.Helper()
	var busy *core.NotAcquiredError
	if _, err := locks.Acquire(t.Context(), key, opts...); !errors.As(err, &busy) || !busy.Completed {
		t.Fatalf("got %v, want a completed key", err)
	}
	return busy
}

func TestComplete_OnlyTheFirstLeaseDecides(t *testing.T) {
	for name, nest := range map[string]func(t *testing.T, outer *core.Lease, locks, remote *core.Locks) (*core.Lease, error){
		"reentrant": func(_ *testing.T, outer *core.Lease, locks, _ *core.Locks) (*core.Lease, error) {
			return locks.Acquire(outer.Context(), outer.Key())
		},
		"exported": func(t *testing.T, outer *core.Lease, _, remote *core.Locks) (*core.Lease, error) {
			token, err := outer.Export(secret, time.Minute)
			must(t, err)
			return remote.Acquire(core.ContextWithOwner(t.Context(), secret, token), outer.Key())
		},
	} {
		t.Run(name, func(t *testing.T) {
			onLocalAndRedis(t, func(t *testing.T, b core.Backend) {
				locks, remote := newLocks(t, b), newLocks(t, b)

				// The inner work succeeds, and the outer work fails.
				outer := acquire(t, locks, "order:42")
				inner, err := nest(t, outer, locks, remote)
				must(t, err)
				must(t, inner.Complete(t.Context(), []byte("inner"), time.Hour))
				release(t, outer)

				// The key is free. Now the outer work succeeds, and the inner lease ends last.
				outer = acquire(t, locks, "order:42")
				inner, err = nest(t, outer, locks, remote)
				must(t, err)
				must(t, outer.Complete(t.Context(), []byte("outer"), time.Hour))
				must(t, inner.ReleaseAfter(t.Context(), time.Second))

				if busy := completedState(t, remote, "order:42"); string(busy.Result) != "outer" || busy.RetryAfter < 59*time.Minute {
					t.Errorf("result %q for %v, want the outer one for an hour", busy.Result, busy.RetryAfter)
				}
			})
		})
	}
}

func TestOnce_NestedThenFails(t *testing.T) {
	locks := newLocks(t, core.Local())
	once := func(ctx context.Context, fn func(context.Context) (string, error)) (string, error) {
		return core.Once(ctx, locks, "order:42", time.Hour, fn)
	}

	declined := errors.New("declined")
	_, err := once(t.Context(), func(ctx context.Context) (string, error) {
		_, err := once(ctx, func(context.Context) (string, error) { return "helper", nil })
		must(t, err)
		return "", declined
	})
	wantErr(t, err, declined)

	if got, err := once(t.Context(), func(context.Context) (string, error) { return "paid", nil }); got != "paid" || err != nil {
		t.Errorf("the retry got %q, %v, want paid", got, err)
	}
}

// resultDroppingBackend is a Backend whose server does not accept any result.
type resultDroppingBackend struct{ core.Backend }

func (b resultDroppingBackend) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	after.Result = nil
	others, err := b.Backend.Release(ctx, h, after)
	if err == nil {
		err = driver.ErrResultDropped
	}
	return others, err
}

func TestComplete_ResultDropped(t *testing.T) {
	for name, want := range map[string]error{"at once": core.ErrResultDropped, "on a retry": core.ErrUnavailable} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var log bytes.Buffer
				var releases atomic.Int32
				locks := newLocks(t, hookedBackend{resultDroppingBackend{core.Local()}, func(call string, _ driver.Hold) error {
					if call == "release" && releases.Add(1) == 1 && want == core.ErrUnavailable {
						return want
					}
					return nil
				}}, logTo(func(p []byte) { log.Write(p) }))

				wantErr(t, acquire(t, locks, "report").Complete(t.Context(), []byte("large"), time.Hour), want)
				time.Sleep(time.Minute)
				synctest.Wait()

				if busy := completedState(t, locks, "report"); busy.Result != nil || releases.Load() > 2 {
					t.Errorf("result %q after %d releases", busy.Result, releases.Load())
				}
				if strings.Count(log.String(), "completed without its result") != 1 || len(locks.Losses()) > 0 {
					t.Errorf("losses %v, log:\n%s", locks.Losses(), &log)
				}
			})
		})
	}
}

func TestRelease_DeniedIsALossEverywhere(t *testing.T) {
	var log bytes.Buffer
	tracer := &recordingTracer{}
	locks := newLocks(t, hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
		if call == "release" {
			return core.ErrDenied
		}
		return nil
	}}, core.WithTracer(tracer), logTo(func(p []byte) { log.Write(p) }))

	wantErr(t, acquire(t, locks, "k").Release(t.Context()), core.ErrDenied)
	if events := tracer.take(); !slices.Contains(events, "end k true denied mark of k") {
		t.Errorf("the Tracer got %q, want the end of k with the reason denied", events)
	}
	if lost := locks.Losses(); len(lost) != 1 || lost[0].Reason != "denied" || !strings.Contains(log.String(), "reason=denied") {
		t.Errorf("want one loss with the reason denied in Losses and in the log, got %+v and:\n%s", lost, &log)
	}
}

// Processes that ask again right after each release take turns.
func TestRelease_YieldsToOtherProcesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := localWithLatency(time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
		defer cancel()
		var turns [4]int
		var wg sync.WaitGroup
		for i := range turns {
			locks := newLocks(t, store)
			wg.Go(func() {
				for ctx.Err() == nil {
					lease := acquire(t, locks, "k", core.WithWait(core.Forever))
					time.Sleep(10 * time.Millisecond)
					release(t, lease)
					turns[i]++
				}
			})
		}
		wg.Wait()
		if least, most := slices.Min(turns[:]), slices.Max(turns[:]); most > least*10/9 {
			t.Errorf("the processes held the key %v times", turns)
		}
	})
}

// enqueueDeadWaiter adds a waiter to the backend's queue that never attempts again.
func enqueueDeadWaiter(t *testing.T, store core.Backend, h driver.Hold) {
	t.Helper()
	h.Owner, h.TTL = driver.NewOwner(), time.Second
	h.Turn = driver.NewTurn(driver.NewOwner()[:16], h)
	_, err := store.Acquire(t.Context(), h)
	wantErr(t, err, core.ErrNotAcquired)
}

func TestWait_ShorterThanTheYieldStillAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		locks := newLocks(t, store)
		lease := acquire(t, locks, "k")
		enqueueDeadWaiter(t, store, driver.Hold{Key: driver.Key{Name: "k"}})
		release(t, lease)
		release(t, acquire(t, locks, "k", core.WithWait(time.Millisecond)))
	})
}

// The backend reports a waiter, but its wake-up names one of this process.
func TestRelease_DoesNotYieldToALocalWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ttl = 500 * time.Millisecond // shorter than any poll interval
		store := core.Local()
		locks := newLocks(t, store)
		_, err := store.Acquire(t.Context(), driver.Hold{Key: driver.Key{Name: "k"}, Owner: driver.NewOwner(), TTL: ttl})
		must(t, err)
		served := make(chan time.Time, 1)
		go func() {
			next := acquire(t, locks, "k", core.WithWait(time.Minute))
			served <- time.Now()
			release(t, next)
		}()
		time.Sleep(ttl)
		lease := acquire(t, locks, "k") // before the waiter polls
		time.Sleep(10 * time.Millisecond)
		released := time.Now()
		release(t, lease)
		if took := (<-served).Sub(released); took != 0 {
			t.Errorf("the local waiter got the key %v after the release, want at once", took)
		}
	})
}
