package core_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// releaseDelay is how long a release takes to reach the backend of withSlowRelease.
const releaseDelay = 4 * time.Millisecond

func withSlowRelease(b core.Backend) hookedBackend {
	return hookedBackend{b, func(call string, _ driver.Hold) error {
		if call == "release" {
			time.Sleep(releaseDelay)
		}
		return nil
	}}
}

// timeOf returns how long f takes on the clock of a synctest bubble.
func timeOf(f func()) time.Duration {
	began := time.Now()
	f()
	return time.Since(began)
}

func TestAsyncRelease_ReturnsBeforeTheReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		locks, other := newLocks(t, withSlowRelease(store)), newLocks(t, store)

		lease := acquire(t, locks, "default")
		if took := timeOf(func() { release(t, lease) }); took != releaseDelay {
			t.Errorf("without the option Release took %v, want %v", took, releaseDelay)
		}

		lease = acquire(t, locks, "order:42", core.WithAsyncRelease())
		if took := timeOf(func() { release(t, lease) }); took != 0 {
			t.Errorf("Release took %v, want it to return at once", took)
		}
		wantErr(t, context.Cause(lease.Context()), core.ErrReleased)
		wantErr(t, lease.Release(t.Context()), core.ErrNotHeld)

		if took := timeOf(func() { must(t, locks.Close(t.Context())) }); took != releaseDelay {
			t.Errorf("Close took %v, want it to wait %v for the release", took, releaseDelay)
		}
		release(t, acquire(t, other, "order:42"))
	})
}

func TestAsyncRelease_NextLocalCaller(t *testing.T) {
	for name, opts := range map[string][]core.Option{
		"exclusive":  nil,
		"semaphore":  {core.WithLimit(1)},
		"short wait": {core.WithWait(time.Millisecond)},
		"fair":       {core.WithWait(time.Second), core.WithFair()},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks := newLocks(t, withSlowRelease(core.Local()), opts...)
				lease := acquire(t, locks, "order:42", core.WithAsyncRelease())
				time.Sleep(time.Second) // the work
				release(t, lease)

				var next *core.Lease
				if took := timeOf(func() { next = acquire(t, locks, "order:42") }); took != releaseDelay {
					t.Errorf("the next caller waited %v, want %v", took, releaseDelay)
				}
				release(t, next)
			})
		})
	}
}

func TestAsyncRelease_ResultIsKnownLocallyAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, withSlowRelease(core.Local()), core.WithAsyncRelease())

		var busy *core.NotAcquiredError
		took := timeOf(func() {
			must(t, acquire(t, locks, "order:42").Complete(t.Context(), []byte("paid"), time.Hour))
			busy = completedState(t, locks, "order:42")
		})
		if string(busy.Result) != "paid" || took != 0 {
			t.Errorf("the next caller got the result %q after %v, want paid at once", busy.Result, took)
		}
	})
}

func TestAsyncRelease_OvertakenByAnotherProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		first := newLocks(t, withSlowRelease(store), core.WithAsyncRelease())
		second := newLocks(t, store, core.WithAsyncRelease())

		release(t, acquire(t, first, "freed"))
		release(t, acquire(t, second, "freed"))

		// A corrected request is no mismatch once the failed one has been released.
		release(t, acquire(t, first, "corrected", core.WithFingerprint("a")))
		release(t, acquire(t, second, "corrected", core.WithFingerprint("b"), core.WithWait(time.Second)))

		must(t, acquire(t, first, "completed").Complete(t.Context(), []byte("paid"), time.Hour))
		if busy := completedState(t, second, "completed"); string(busy.Result) != "paid" {
			t.Errorf("the other process got the result %q, want paid", busy.Result)
		}
	})
}

func TestAsyncRelease_RetriesOnlyOnceAndOnlyForARemoteHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		var attempts atomic.Int32
		locks := newLocks(t, hookedBackend{store, func(call string, _ driver.Hold) error {
			if call == "acquire" {
				attempts.Add(1)
			}
			return nil
		}})
		remote := newLocks(t, store)
		defer acquire(t, remote, "remote").Release(t.Context())
		defer acquire(t, locks, "local").Release(t.Context())
		must(t, acquire(t, remote, "completed").ReleaseAfter(t.Context(), time.Hour))

		for _, c := range []struct {
			key      string
			option   core.Option
			timeout  time.Duration
			attempts int32
			took     time.Duration
		}{
			{"remote", core.WithAsyncRelease(), time.Second, 2, 10 * time.Millisecond},
			{"remote", nil, time.Second, 1, 0},
			{"local", core.WithAsyncRelease(), time.Second, 0, 0},
			{"completed", core.WithAsyncRelease(), time.Second, 1, 0},
			{"remote", core.WithAsyncRelease(), time.Millisecond, 1, time.Millisecond},
		} {
			attempts.Store(0)
			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			took := timeOf(func() {
				_, err := locks.Acquire(ctx, c.key, c.option)
				wantErr(t, err, core.ErrNotAcquired)
			})
			cancel()
			if attempts.Load() != c.attempts || took != c.took {
				t.Errorf("%s: %d attempts in %v, want %d in %v", c.key, attempts.Load(), took, c.attempts, c.took)
			}
		}
	})
}

// distantBackend takes 6 ms for an Acquire of the key "distant", and accepts WithReplicas.
type distantBackend struct{ core.Backend }

func (b distantBackend) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if h.Key.Name == "distant" {
		time.Sleep(6 * time.Millisecond)
	}
	h.Replicas = 0
	return b.Backend.Acquire(ctx, h)
}

func TestAsyncRelease_StillAwaited(t *testing.T) {
	succeed := func(context.Context) error { return nil }
	for name, use := range map[string]func(t *testing.T, locks *core.Locks) error{
		"Do":   func(t *testing.T, locks *core.Locks) error { return core.Do(t.Context(), locks, "k", succeed) },
		"Lead": func(t *testing.T, locks *core.Locks) error { return core.Lead(t.Context(), locks, "k", succeed) },
		"Once": func(t *testing.T, locks *core.Locks) error {
			_, err := core.Once(t.Context(), locks, "k", time.Hour, func(context.Context) (int, error) { return 1, nil })
			return err
		},
		"Transfer": func(t *testing.T, locks *core.Locks) error {
			_, err := acquire(t, locks, "k").Transfer(t.Context(), time.Minute)
			return err
		},
		"replicas": func(t *testing.T, locks *core.Locks) error {
			return acquire(t, locks, "k", core.WithReplicas(1, time.Second)).Release(t.Context())
		},
		"large result": func(t *testing.T, locks *core.Locks) error {
			return acquire(t, locks, "k").Complete(t.Context(), make([]byte, 64<<10+1), time.Hour)
		},
		"slow backend": func(t *testing.T, locks *core.Locks) error {
			return acquire(t, locks, "distant").Release(t.Context())
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var arrived atomic.Bool
				backend := withSlowRelease(hookedBackend{distantBackend{core.Local()}, func(call string, _ driver.Hold) error {
					arrived.Store(call == "release")
					return nil
				}})

				must(t, use(t, newLocks(t, backend, core.WithAsyncRelease())))
				if !arrived.Load() {
					t.Error("it returned before the release had reached the backend")
				}
			})
		})
	}
}

// Only the reply to the release of the parked hold says which worker has won.
func TestAsyncRelease_TokenWorksOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := withSlowRelease(core.Local())
		token := transfer(t, acquire(t, newLocks(t, backend, core.WithAsyncRelease()), "k"))

		var resumed atomic.Int32
		var wg sync.WaitGroup
		for range 3 {
			worker := newLocks(t, backend, core.WithAsyncRelease())
			wg.Go(func() {
				if lease, err := worker.Resume(t.Context(), token); err == nil {
					resumed.Add(1)
					release(t, lease)
				}
			})
		}
		wg.Wait()
		if n := resumed.Load(); n != 1 {
			t.Errorf("%d workers have resumed the lock", n)
		}
	})
}

func TestAsyncRelease_LossReachesTheLogAndTheTracer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logtest.Buffer
		store, tracer := core.Local(), &recordingTracer{}
		locks := newLocks(t, withSlowRelease(store), core.WithAsyncRelease(), core.WithTracer(tracer),
			logTo(func(p []byte) { log.Write(p) }))

		lease := acquire(t, locks, "k")
		must(t, newLocks(t, store).ForceRelease(t.Context(), "k"))
		tracer.take()
		release(t, lease)
		must(t, locks.Close(t.Context()))

		want := []string{"release k mark of k", "end k true deleted mark of k", "released k false"}
		if got := tracer.take(); !slices.Equal(got, want) {
			t.Errorf("the Tracer got %q, want %q", got, want)
		}
		if strings.Count(log.String(), "\n") != 1 || !strings.Contains(log.String(), "reason=deleted") {
			t.Errorf("want one log line with reason=deleted, got:\n%s", &log)
		}
	})
}

func TestAsyncRelease_FailureIsLoggedAndRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logtest.Buffer
		var down atomic.Bool
		store := core.Local()
		locks := newLocks(t, hookedBackend{store, func(string, driver.Hold) error {
			if down.Load() {
				return core.ErrUnavailable
			}
			return nil
		}}, core.WithAsyncRelease(), logTo(func(p []byte) { log.Write(p) }))

		freed, completed := acquire(t, locks, "freed"), acquire(t, locks, "completed")
		down.Store(true)
		release(t, freed)
		must(t, completed.Complete(t.Context(), []byte("paid"), time.Hour))
		synctest.Wait()
		if strings.Count(log.String(), "asynchronous release failed") != 1 {
			t.Errorf("want one line a second, got:\n%s", &log)
		}

		down.Store(false)
		time.Sleep(time.Second)
		other := newLocks(t, store)
		release(t, acquire(t, other, "freed"))
		if busy := completedState(t, other, "completed"); string(busy.Result) != "paid" {
			t.Errorf("the other process got the result %q, want paid", busy.Result)
		}
	})
}

func TestAsyncRelease_BoundedWhileTheBackendHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const leases, limit = 3000, 1024
		var inFlight, returned atomic.Int32
		resume := make(chan struct{})
		store := core.Local()
		locks := newLocks(t, hookedBackend{store, func(call string, _ driver.Hold) error {
			if call == "release" {
				inFlight.Add(1)
				<-resume
			}
			return nil
		}}, core.WithAsyncRelease())

		var caller sync.WaitGroup
		caller.Go(func() {
			for i := range leases {
				if lease, err := locks.Acquire(t.Context(), fmt.Sprint(i)); err == nil && lease.Release(t.Context()) == nil {
					returned.Add(1)
				}
			}
		})
		synctest.Wait()
		if returned.Load() != limit || inFlight.Load() != limit+1 {
			t.Errorf("%d calls of Release have returned and %d are in flight, want the caller to wait after %d",
				returned.Load(), inFlight.Load(), limit)
		}

		close(resume)
		caller.Wait()
		must(t, locks.Close(t.Context()))
		if returned.Load() != leases || inFlight.Load() != leases {
			t.Errorf("%d leases were released, %d of them in the backend, want %d", returned.Load(), inFlight.Load(), leases)
		}
	})
}

func TestAsyncRelease_CloseWaitsForRedis(t *testing.T) {
	rdb := redistest.Start(t).Client()
	locks := newLocks(t, withSlowRelease(core.Redis(rdb)), core.WithAsyncRelease())

	var keys []string
	for i := range 50 {
		keys = append(keys, fmt.Sprint("order:", i))
		ctx, cancel := context.WithCancel(t.Context())
		err := acquire(t, locks, keys[i]).Release(ctx)
		cancel() // as at the end of a request
		must(t, err)
	}
	must(t, locks.Close(t.Context()))

	if left, err := rdb.Exists(t.Context(), keys...).Result(); left != 0 || err != nil {
		t.Errorf("%d keys are left, %v", left, err)
	}
}
