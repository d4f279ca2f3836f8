package core_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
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
		t.Errorf("the retry got %q, %v", got, err)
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
		t.Errorf("the Tracer got %q", events)
	}
	if lost := locks.Losses(); len(lost) != 1 || lost[0].Reason != "denied" || !strings.Contains(log.String(), "reason=denied") {
		t.Errorf("losses %+v, log:\n%s", lost, &log)
	}
}

func TestExtend_LossIsStillNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := core.Local()
		lease := acquire(t, newLocks(t, backend), "order:42", core.WithTTL(3*time.Second))
		must(t, lease.Extend(t.Context(), time.Hour))
		time.Sleep(10 * time.Second)
		if left := lease.Remaining(); left < 59*time.Minute {
			t.Fatalf("renewal shortened the lease to %v", left)
		}

		must(t, newLocks(t, backend).ForceRelease(t.Context(), "order:42"))
		forced := time.Now()
		<-lease.Context().Done()
		if took := time.Since(forced); took > time.Second {
			t.Errorf("the holder was told after %v, want a third of the TTL", took)
		}
	})
}
