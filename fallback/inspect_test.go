package fallback_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/fallback"
)

// The ForceRelease fails remotely: the server still has the hold, and this process has given it up.
func TestForceRelease_NotifiesHolderFirst(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks, elsewhere := newEngine(t, fallback.Wrap(s)), newEngine(t, s.memory)
		lease := acquire(t, locks, "k", core.WithTTL(9*time.Second))
		s.set("", down)
		if err := locks.ForceRelease(t.Context(), "k"); !errors.Is(err, core.ErrUnavailable) {
			t.Error(err)
		}
		s.set("", slow)
		next := acquire(t, elsewhere, "k", core.WithWait(time.Minute))
		if lease.Context().Err() == nil {
			t.Error("another process has the key, and the old holder was not notified")
		}
		release(t, next)
	})
}

func TestForceRelease_DuringOutageFreesKeyAfterRecovery(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks, elsewhere := newEngine(t, fallback.Wrap(s)), newEngine(t, s)
		released, completed := acquire(t, locks, "released", core.WithTTL(time.Hour)), acquire(t, locks, "completed", core.WithTTL(time.Hour))
		held := acquire(t, locks, "held")
		openBreaker(t, s, locks, down)
		release(t, released)
		if err := completed.ReleaseAfter(t.Context(), time.Hour); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		keys := []string{"released", "completed", "held"}
		for _, key := range keys {
			if err := locks.ForceRelease(t.Context(), key); !errors.Is(err, core.ErrUnavailable) {
				t.Error(err)
			}
		}
		synctest.Wait()
		release(t, acquire(t, locks, "completed")) // it is free in this process
		<-held.Context().Done()
		s.set("", none)
		wantState(t, locks, "", "closed")
		for _, key := range keys {
			if lease, err := elsewhere.Acquire(t.Context(), key); err != nil {
				t.Errorf("nobody has the key, and another process gets %v", err)
			} else {
				release(t, lease)
			}
		}
	})
}

// The holder's next renewal is far in the future.
func TestForceRelease_DuringOutageEndsLeaseAtOnce(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		b := fallback.Wrap(s)
		locks, other, elsewhere := newEngine(t, b), newEngine(t, b), newEngine(t, s)
		lease := acquire(t, locks, "k", core.WithTTL(time.Hour))
		openBreaker(t, s, locks, down)
		if err := locks.ForceRelease(t.Context(), "k"); !errors.Is(err, core.ErrUnavailable) {
			t.Error(err)
		}
		next := acquire(t, other, "k")
		synctest.Wait()
		if lease.Context().Err() == nil {
			t.Error("the next local holder has the key, and the old holder was not notified")
		}
		release(t, next)
		s.set("", none)
		wantState(t, locks, "", "closed")
		release(t, acquire(t, elsewhere, "k"))
		if lease.Context().Err() == nil {
			t.Error("another process has the key, and the old holder was not notified")
		}
	})
}

func TestForceRelease_NotifiesOtherEngine(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		b := fallback.Wrap(newStore())
		one, two := newEngine(t, b), newEngine(t, b)
		lease := acquire(t, one, "k", core.WithTTL(time.Hour))
		if err := two.ForceRelease(t.Context(), "k"); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		if lease.Context().Err() == nil {
			t.Error("the holder was not notified")
		}
	})
}

func TestForceRelease_DeniedLeavesLease(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		locks := newEngine(t, fallback.Wrap(noForceStore{newStore()}))
		lease := acquire(t, locks, "k", core.WithTTL(3*time.Second))
		if err := locks.ForceRelease(t.Context(), "k"); !errors.Is(err, core.ErrDenied) {
			t.Error(err)
		}
		time.Sleep(10 * time.Second)
		release(t, lease)
	})
}

// One of two readers completes the work. Then another process forces the key.
func TestForceRelease_ClearsLocalCompletion(t *testing.T) {
	store := core.Local()
	locks := newEngine(t, fallback.Wrap(store))
	one, two := acquire(t, locks, "k", core.WithShared()), acquire(t, locks, "k", core.WithShared())
	if err := one.ReleaseAfter(t.Context(), time.Hour); err != nil {
		t.Error(err)
	}
	release(t, two)
	if err := newEngine(t, store).ForceRelease(t.Context(), "k"); err != nil {
		t.Error(err)
	}
	release(t, acquire(t, locks, "k"))
}
