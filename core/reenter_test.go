package core_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
)

func TestLoss_EndsReentrantLeases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local())
		outer := acquire(t, locks, "order:42", core.WithTTL(20*time.Millisecond), core.WithoutRenewal())
		inner, err := locks.Acquire(outer.Context(), "order:42")
		must(t, err)
		<-outer.Context().Done()
		wantErr(t, inner.Complete(context.Background(), []byte("paid"), time.Minute), core.ErrLost)
		wantErr(t, outer.Release(context.Background()), core.ErrLost)
	})
}

// The first lease is released before two reentrant ones. Renewal lasts while either has time left.
func TestMaxHold_OfAReentrantLeaseEndsNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local())
		first := acquire(t, locks, "k")
		ctx := context.WithoutCancel(first.Context())
		short, err := locks.Acquire(ctx, "k", core.WithMaxHold(time.Second))
		must(t, err)
		long, err := locks.Acquire(ctx, "k", core.WithMaxHold(5*time.Minute))
		must(t, err)
		release(t, first)
		for _, lease := range []*core.Lease{short, long} {
			<-lease.Context().Done()
			wantErr(t, context.Cause(lease.Context()), core.ErrMaxHold)
		}
		release(t, acquire(t, locks, "k", core.WithWait(time.Minute)))
	})
}

// A reentrant lease hangs past its limit. Once the others are released, the key expires.
func TestMaxHold_LastOverdueLeaseIsNotRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local())
		first := acquire(t, locks, "k")
		hung, err := locks.Acquire(first.Context(), "k", core.WithMaxHold(time.Second))
		must(t, err)
		<-hung.Context().Done()
		release(t, first)
		release(t, acquire(t, locks, "k", core.WithWait(time.Minute)))
	})
}

func TestMaxHold_OuterLeaseIsRenewedAfterAnOverdueRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local())
		outer := acquire(t, locks, "k")
		inner, err := locks.Acquire(outer.Context(), "k", core.WithMaxHold(time.Second))
		must(t, err)
		<-inner.Context().Done()
		release(t, inner)

		time.Sleep(5 * time.Minute) // ten TTLs
		if cause := context.Cause(outer.Context()); cause != nil {
			t.Fatalf("the outer lease has ended with %v, want it to be renewed", cause)
		}
		release(t, outer)
	})
}

func TestReentry_UnderALostLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := locktest.New(t)
		outer := acquire(t, locks, "k", core.WithTTL(time.Second), core.WithoutRenewal())
		<-outer.Context().Done()
		_, err := locks.Acquire(outer.Context(), "k")
		wantErr(t, err, core.ErrLost)
	})
}

// A lease on a key of the same name is no right to the lock of another engine or prefix.
func TestReentry_OnlyIntoTheSameLock(t *testing.T) {
	for name, mode := range lockModes {
		runInBubble(t, "another engine, "+name, func(t *testing.T) {
			outer := acquire(t, newLocks(t, core.Local()), "k", mode)
			store := core.Local()
			takeKey(t, store)
			_, err := newLocks(t, store).Acquire(outer.Context(), "k", mode)
			wantErr(t, err, core.ErrNotAcquired)
		})
		runInBubble(t, "another prefix, "+name, func(t *testing.T) {
			locks := newLocks(t, core.Local())
			outer := acquire(t, locks, "k", mode)
			acquire(t, locks, "k", core.WithPrefix("billing:"))
			_, err := locks.Acquire(outer.Context(), "k", mode, core.WithPrefix("billing:"))
			wantErr(t, err, core.ErrNotAcquired)
		})
	}
}

// A detached context still carries the lease, but does not end with it.
func TestReentry_UnderADetachedContext(t *testing.T) {
	runInBubble(t, "lost", func(t *testing.T) {
		locks := newLocks(t, core.Local())
		ctx := context.WithoutCancel(acquire(t, locks, "k").Context())
		inner, err := locks.Acquire(ctx, "k")
		must(t, err)

		locktest.Lose(t, locks, "k")
		wantErr(t, context.Cause(inner.Context()), core.ErrLost)
		_, err = locks.Acquire(ctx, "k")
		wantErr(t, err, core.ErrLost)
	})
	runInBubble(t, "released", func(t *testing.T) {
		locks := newLocks(t, core.Local())
		outer := acquire(t, locks, "k")
		handOff(t, locks, outer)
		_, err := locks.Acquire(context.WithoutCancel(outer.Context()), "k")
		wantErr(t, err, core.ErrNotAcquired)
	})
	runInBubble(t, "closing", func(t *testing.T) {
		locks := newLocks(t, core.Local())
		outer := acquire(t, locks, "k")
		go locks.Close(t.Context())
		synctest.Wait()
		_, err := locks.Acquire(context.WithoutCancel(outer.Context()), "k")
		wantErr(t, err, core.ErrClosed)
	})
}

// A reader or a permit has other holders beside it, so it cannot stand for another lock mode.
func TestReentry_InEachMode(t *testing.T) {
	modes := map[core.Kind]core.Option{core.Exclusive: nil, core.Shared: core.WithShared(), core.Limited: core.WithLimit(2)}
	for held, outerMode := range modes {
		for wanted, innerMode := range modes {
			runInBubble(t, wanted.String()+" inside "+held.String(), func(t *testing.T) {
				locks := newLocks(t, core.Local())
				outer := acquire(t, locks, "k", outerMode)

				inner, err := locks.Acquire(outer.Context(), "k", innerMode)
				if canReenter := held == core.Exclusive || held == wanted; !canReenter {
					wantErr(t, err, core.ErrInvalidOption)
					return
				}
				must(t, err)
				if inner.Kind() != held {
					t.Errorf("the reentrant lease is %v, want %v", inner.Kind(), held)
				}
			})
		}
	}
}
