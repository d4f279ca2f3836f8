package core_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
)

// idleWait is a call of WaitIdle that may still be running. It needs synctest.
type idleWait struct {
	t      *testing.T
	result chan error
}

func startWaitIdle(t *testing.T, locks *core.Locks) idleWait {
	w := idleWait{t, make(chan error, 1)}
	go func() { w.result <- locks.WaitIdle(t.Context()) }()
	synctest.Wait()
	return w
}

func (w idleWait) wantWaiting(when string) {
	w.t.Helper()
	synctest.Wait()
	select {
	case err := <-w.result:
		w.t.Fatalf("%s, WaitIdle returned %v, want it to wait", when, err)
	default:
	}
}

func (w idleWait) wantIdle(when string) {
	w.t.Helper()
	synctest.Wait()
	select {
	case err := <-w.result:
		if err != nil {
			w.t.Errorf("%s, WaitIdle returned %v, want nil", when, err)
		}
	default:
		w.t.Errorf("%s, WaitIdle is still waiting, want nil", when)
	}
}

func TestWaitIdle_IdleEngine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		locks := newLocks(t, store)
		defer release(t, acquire(t, newLocks(t, store), "held by another engine"))
		must(t, acquire(t, locks, "completed").Complete(t.Context(), []byte("paid"), time.Hour))
		startWaitIdle(t, locks).wantIdle("without a lock")

		ended, cancel := context.WithCancel(t.Context())
		cancel()
		if err := locks.WaitIdle(ended); err != nil {
			t.Errorf("with an ended context, WaitIdle returned %v, want nil", err)
		}
	})
}

func TestWaitIdle_WaitsForEveryRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local())
		first := acquire(t, locks, "order:42")
		wait := startWaitIdle(t, locks)

		time.Sleep(2 * core.DefaultTTL)
		wait.wantWaiting("while the lease is renewed")
		must(t, context.Cause(first.Context()))

		second := acquire(t, locks, "order:43")
		release(t, first)
		wait.wantWaiting("while a later lease is held")

		release(t, second)
		wait.wantIdle("after the last release")
		release(t, acquire(t, locks, "order:44"))
	})
}

func TestWaitIdle_LostLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		locks := newLocks(t, store, logTo(func([]byte) {}))
		wantErr(t, core.Do(t.Context(), locks, "k", func(ctx context.Context) error {
			wait := startWaitIdle(t, locks)
			wait.wantWaiting("before the loss")

			must(t, newLocks(t, store).ForceRelease(t.Context(), "k"))
			<-ctx.Done()
			wait.wantIdle("after the loss")
			return nil
		}), core.ErrLost)
	})
}

func TestWaitIdle_TransferredLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local())
		lease := acquire(t, locks, "k")
		wait := startWaitIdle(t, locks)
		wait.wantWaiting("before the transfer")

		token := transfer(t, lease)
		wait.wantIdle("after the transfer")

		resumed := resume(t, locks, token)
		wait = startWaitIdle(t, locks)
		wait.wantWaiting("after Resume")
		release(t, resumed)
		wait.wantIdle("after the worker's release")
	})
}

func TestWaitIdle_HandOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local())
		first := acquire(t, locks, "k")
		wait := startWaitIdle(t, locks)

		next := handOff(t, locks, first)
		wait.wantWaiting("after the hand-off")
		release(t, next)
		wait.wantIdle("after the waiter's release")
	})
}

func TestWaitIdle_DeadlineCancelsNoLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local())
		var leases []*core.Lease
		for _, want := range []string{"1 lock is still held", "2 locks are still held"} {
			leases = append(leases, acquire(t, locks, want))
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			began := time.Now()
			err := locks.WaitIdle(ctx)
			cancel()

			wantErr(t, err, context.DeadlineExceeded)
			if took := time.Since(began); took != time.Minute || !strings.Contains(err.Error(), want) {
				t.Errorf("WaitIdle returned %q after %v, want %q after 1m", err, took, want)
			}
		}

		for _, lease := range leases {
			must(t, context.Cause(lease.Context()))
			release(t, lease)
		}
	})
}

func TestWaitIdle_BesideClose(t *testing.T) {
	for name, isReleased := range map[string]bool{"the holder releases": true, "Close frees the lock": false} {
		runInBubble(t, name, func(t *testing.T) {
			locks := newLocks(t, core.Local(), logTo(func([]byte) {}))
			lease := acquire(t, locks, "k")
			wait := startWaitIdle(t, locks)

			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			closed := make(chan error, 1)
			go func() { closed <- locks.Close(ctx) }()
			wait.wantWaiting("while Close waits for the holder")
			wantErr(t, context.Cause(lease.Context()), core.ErrClosed)

			if isReleased {
				release(t, lease)
				must(t, <-closed)
			} else {
				wantErr(t, <-closed, context.DeadlineExceeded)
			}
			wait.wantIdle("after Close")
			startWaitIdle(t, locks).wantIdle("on the closed engine")
		})
	}
}
