package core_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// The lease has expired and the backend is unavailable. Local callers get the result anyway.
func TestComplete_AfterLossIsKnownLocally(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Bool
		released := make(chan struct{}, 100)
		locks := newLocks(t, hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
			if call != "release" {
				return nil
			}
			released <- struct{}{}
			if down.Load() {
				return core.ErrUnavailable
			}
			return nil
		}})
		lease := acquire(t, locks, "order:42", core.WithTTL(20*time.Millisecond), core.WithoutRenewal())
		<-lease.Context().Done()
		<-released
		synctest.Wait()
		down.Store(true)
		defer down.Store(false)
		wantErr(t, lease.Complete(context.Background(), []byte("paid"), time.Minute), core.ErrLost)
		_, err := locks.Acquire(context.Background(), "order:42")
		var done *core.NotAcquiredError
		if !errors.As(err, &done) || string(done.Result) != "paid" {
			t.Errorf("got %v, want the stored result", err)
		}
	})
}

func TestComplete_AfterLossDoesNotHideTheNewHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Bool
		locks := newLocks(t, hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
			if call == "release" && down.Load() {
				return core.ErrUnavailable
			}
			return nil
		}})
		late := acquire(t, locks, "order:42", core.WithTTL(time.Second), core.WithoutRenewal())
		time.Sleep(2 * time.Second)
		lease := acquire(t, locks, "order:42")
		down.Store(true)
		wantErr(t, late.Complete(t.Context(), []byte("late"), time.Hour), core.ErrLost)
		var busy *core.NotAcquiredError
		if _, err := locks.Acquire(t.Context(), "order:42"); !errors.As(err, &busy) || busy.Completed {
			t.Errorf("got %v, want a held key", err)
		}
		down.Store(false)
		release(t, lease)
	})
}

// The result is first known only in this process, and then stored by a retry. Callers reuse their buffers.
func TestComplete_PendingResultStaysWithItsWork(t *testing.T) {
	for name, mode := range lockModes {
		runInBubble(t, name, func(t *testing.T) {
			store := core.Local()
			link := newOutage(store)
			locks := newLocks(t, link, mode)
			lease := acquire(t, locks, "k", core.WithFingerprint("pay"))

			link.down.Store(true)
			buffer := []byte("paid")
			wantErr(t, lease.Complete(t.Context(), buffer, time.Hour), core.ErrUnavailable)
			clear(buffer)
			clear(completedState(t, locks, "k").Result)
			wantResultOnlyFor(t, locks, "pay", "paid")

			link.down.Store(false)
			time.Sleep(59 * time.Minute)
			wantResultOnlyFor(t, newLocks(t, store, mode), "pay", "paid")
		})
	}
}
