package core_test

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// slowReleaseBackend is a Backend whose releases take a while.
type slowReleaseBackend struct{ core.Backend }

func (s slowReleaseBackend) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	time.Sleep(50 * time.Millisecond)
	return s.Backend.Release(ctx, h, after)
}

// A process that exits after Close must not lose a release that is in flight.
func TestClose_WaitsForReleases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		locks, err := core.New(slowReleaseBackend{store})
		if err != nil {
			t.Fatal(err)
		}
		lease, err := locks.Acquire(t.Context(), "k")
		if err != nil {
			t.Fatal(err)
		}
		released := lease.Context().Done()
		go lease.Complete(context.Background(), []byte("result"), time.Hour)
		<-released
		if err := locks.Close(t.Context()); err != nil {
			t.Error(err)
		}
		other, err := core.New(store)
		if err != nil {
			t.Fatal(err)
		}
		var done *core.NotAcquiredError
		if _, err := other.Acquire(t.Context(), "k"); !errors.As(err, &done) || string(done.Result) != "result" {
			t.Errorf("after Close the key is %v", err)
		}
	})
}

// A caller has abandoned its attempt. After Close, nothing would be left to roll it back.
func TestClose_RollsBackAbandonedAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var releases atomic.Int32
		attempted := make(chan struct{}, 1)
		locks := newLocks(t, hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
			if call == "acquire" {
				attempted <- struct{}{}
				time.Sleep(50 * time.Millisecond)
			} else {
				releases.Add(1)
			}
			return nil
		}})
		ctx, leave := context.WithCancel(context.Background())
		go func() {
			<-attempted
			leave()
		}()
		_, err := locks.Acquire(ctx, "order:42")
		wantErr(t, err, context.Canceled)
		must(t, locks.Close(context.Background()))
		if calls := releases.Load(); calls != 1 {
			t.Errorf("after Close %d releases have been sent, want 1", calls)
		}
	})
}

func TestClose_FailsAnAttemptingWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		defer acquire(t, newLocks(t, store), "order:42").Release(context.Background())
		attempted := make(chan struct{}, 1)
		locks := newLocks(t, hookedBackend{store, func(call string, _ driver.Hold) error {
			attempted <- struct{}{}
			time.Sleep(50 * time.Millisecond)
			return nil
		}})
		go func() {
			<-attempted
			_ = locks.Close(context.Background())
		}()
		_, err := locks.Acquire(t.Context(), "order:42", core.WithWait(time.Minute))
		wantErr(t, err, core.ErrClosed)
	})
}

func TestClose_Concurrent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, slowReleaseBackend{core.Local()})
		lease := acquire(t, locks, "order:42")
		go lease.Release(context.Background())
		synctest.Wait()
		began := time.Now()
		var both sync.WaitGroup
		for range 2 {
			both.Go(func() { _ = locks.Close(context.Background()) })
		}
		both.Wait()
		if took := time.Since(began); took > 50*time.Millisecond {
			t.Errorf("it took %v, and the release that it waits for 50ms", took)
		}
	})
}

// Close returns at its deadline, plus 2 s for freeing the remaining locks.
func TestClose_WhileTheBackendHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
			if call == "acquire" {
				return nil
			}
			time.Sleep(driver.TripLimit)
			return core.ErrUnavailable
		}})
		done, _ := acquire(t, locks, "done"), acquire(t, locks, "held")
		go done.Complete(context.Background(), []byte("result"), time.Hour)
		time.Sleep(500 * time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		wantErr(t, locks.Close(ctx), context.DeadlineExceeded)
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("Close took %v, want at most 3 s", took)
		}
	})
}

// slowUnwatchBackend is a Backend that is slow to stop a watch, and records whether it was closed before that.
type slowUnwatchBackend struct {
	core.Backend
	stopped, early atomic.Bool
}

func (w *slowUnwatchBackend) Watch(key driver.Key, wake func(string)) (stop func()) {
	end := w.Backend.Watch(key, wake)
	return func() {
		time.Sleep(50 * time.Millisecond)
		end()
		w.stopped.Store(true)
	}
}

func (w *slowUnwatchBackend) Close() error {
	w.early.Store(!w.stopped.Load())
	return w.Backend.Close()
}

// A backend that is closed while it has a watch would keep using a client that is closed next.
func TestClose_StopsWatchesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &slowUnwatchBackend{Backend: core.Local()}
		other, err := core.New(store.Backend)
		if err != nil {
			t.Fatal(err)
		}
		lease, err := other.Acquire(t.Context(), "k")
		if err != nil {
			t.Fatal(err)
		}
		locks, err := core.New(store)
		if err != nil {
			t.Fatal(err)
		}
		ctx, leave := context.WithCancel(t.Context())
		go func() { _, _ = locks.Acquire(ctx, "k", core.WithWait(core.Forever)) }()
		synctest.Wait()
		leave()
		synctest.Wait() // the waiter is now stopping the watch
		if err := locks.Close(t.Context()); err != nil {
			t.Error(err)
		}
		if store.early.Load() {
			t.Error("the backend was closed before the subscription had ended")
		}
		_ = lease.Release(t.Context())
	})
}

// A handler hangs during Close. WithMaxHold still stops its renewal, so Close returns.
func TestClose_RespectsMaxHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		locks := newLocks(t, store, core.WithTTL(3*time.Second))
		acquire(t, locks, "order:42", core.WithMaxHold(time.Minute))
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		_ = locks.Close(ctx)
		if took := time.Since(began); took > 2*time.Minute {
			t.Errorf("the key was held for %v", took)
		}
	})
}

// The work goes on after its lease is lost, and then has a result to store.
func TestClose_WaitsForWorkUnderALostLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := core.Local()
		locks := newLocks(t, backend)
		go func() {
			_, _ = core.Once(t.Context(), locks, "order:42", time.Hour, func(context.Context) (int, error) {
				time.Sleep(10 * time.Second)
				return 7, nil
			}, core.WithTTL(time.Second), core.WithoutRenewal())
		}()
		time.Sleep(2 * time.Second)

		must(t, locks.Close(t.Context()))
		if busy := completedState(t, newLocks(t, backend), "order:42"); string(busy.Result) != "7" {
			t.Errorf("result %q, want 7", busy.Result)
		}
	})
}

func TestClose_WaitsForALeaseLostDuringShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := core.Local()
		locks, operator := newLocks(t, backend), newLocks(t, backend)
		lease := acquire(t, locks, "order:42", core.WithTTL(time.Second))
		time.AfterFunc(time.Second, func() { _ = operator.ForceRelease(t.Context(), "order:42") })
		time.AfterFunc(10*time.Second, func() { _ = lease.Complete(t.Context(), []byte("paid"), time.Hour) })

		must(t, locks.Close(t.Context()))
		completedState(t, operator, "order:42")
	})
}

func TestClose_DoesNotWaitForAnAbandonedExpiredLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local())
		acquire(t, locks, "cooldown", core.WithTTL(time.Second), core.WithoutRenewal())
		must(t, locks.Close(t.Context()))
	})
}

// subscriberBackend is a Backend that counts its subscribers.
type subscriberBackend struct {
	core.Backend
	subscribers int
}

func (b *subscriberBackend) Subscribe(func(event any)) (cancel func()) {
	b.subscribers++
	return func() { b.subscribers-- }
}

func TestClose_Unsubscribes(t *testing.T) {
	backend := &subscriberBackend{Backend: core.Local()}
	locks := newLocks(t, backend)
	newLocks(t, backend)
	must(t, locks.Close(t.Context()))
	must(t, locks.Close(t.Context()))
	if backend.subscribers != 1 {
		t.Errorf("%d subscribers, want the engine that is still open", backend.subscribers)
	}
}

// Neither the backend's reference nor the timer of a released lease keeps the engine alive.
func TestClose_FreesTheEngine(t *testing.T) {
	backend := &reporterBackend{Backend: core.Local()}
	locks, err := core.New(backend, core.WithTTL(time.Hour))
	must(t, err)
	release(t, acquire(t, locks, "k"))
	must(t, locks.Close(t.Context()))

	engine := weak.Make(locks)
	testwait.Until(t, "the engine is collected", func() bool {
		runtime.GC()
		return engine.Value() == nil
	})
	runtime.KeepAlive(backend)
}

func TestClose_RenewsUntilTheRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		locks := newLocks(t, store)
		lease := acquire(t, locks, "k")
		go locks.Close(t.Context())

		time.Sleep(2 * core.DefaultTTL)
		wantKeyHeld(t, newLocks(t, store), "k")
		release(t, lease)
	})
}

func TestClose_RollsBackALateGrant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		locks := newLocks(t, lateReplyBackend{store, 500 * time.Millisecond})
		result := startWaiter(t, locks)
		must(t, locks.Close(t.Context()))

		_, err := result()
		wantErr(t, err, core.ErrClosed)
		release(t, acquire(t, newLocks(t, store), "k"))
	})
}
