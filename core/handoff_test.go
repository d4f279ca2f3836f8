package core_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
)

func TestHandOff_FenceGrows(t *testing.T) {
	for name, c := range map[string]struct {
		earlierGrants int // in the same microsecond
		heldFor       time.Duration
	}{
		"ordinary":           {0, time.Millisecond},
		"released at once":   {0, 0},
		"ahead of the clock": {10, time.Microsecond},
	} {
		runInBubble(t, name, func(t *testing.T) {
			store := core.Local()
			locks, remote := newLocks(t, store), newLocks(t, store)
			for range c.earlierGrants {
				release(t, acquire(t, remote, "k"))
			}

			first := acquire(t, locks, "k")
			result := startWaiter(t, locks)
			time.Sleep(c.heldFor)
			release(t, first)
			second, err := result()
			must(t, err)

			// The second holder never gets to report its fencing token.
			must(t, remote.ForceRelease(t.Context(), "k"))
			third := acquire(t, remote, "k")
			if second.Fence() <= first.Fence() || third.Fence() <= second.Fence() {
				t.Errorf("the fences are %d, %d and %d, want them to grow", first.Fence(), second.Fence(), third.Fence())
			}
		})
	}
}

func TestHandOff_PermitGetsTheGreatestFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local(), core.WithLimit(2))
		first := acquire(t, locks, "k")
		time.Sleep(time.Millisecond)
		second := acquire(t, locks, "k")
		result := startWaiter(t, locks)
		release(t, first)

		third, err := result()
		must(t, err)
		if third.Fence() <= second.Fence() {
			t.Errorf("the third permit has the fence %d, want more than the second's %d", third.Fence(), second.Fence())
		}
	})
}

func TestHandOff_ExportsTheNewFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		locks := newLocks(t, store)
		next := handOff(t, locks, acquire(t, locks, "k"))

		joined, err := newLocks(t, store).Acquire(contextWithToken(t, export(t, next)), "k")
		must(t, err)
		if joined.Fence() != next.Fence() {
			t.Errorf("the callee has the fence %d, want the caller's %d", joined.Fence(), next.Fence())
		}
	})
}

func TestHandOff_StaysDegraded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := locktest.NewDegraded(t)
		next := handOff(t, locks, acquire(t, locks, "k"))
		if !next.Degraded() || next.Fence() != 0 {
			t.Errorf("the next holder has Degraded %v and the fence %d, want true and 0", next.Degraded(), next.Fence())
		}
		release(t, next)
	})
}

// The 3 ms count from the backend's grant, however often the lock is handed off.
func TestHandOff_ChainEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		locks := newLocks(t, store)
		lease := handOff(t, locks, handOff(t, locks, acquire(t, locks, "k")))
		takeKey(t, store)

		result := startWaiter(t, locks)
		time.Sleep(2 * time.Millisecond)
		releaseErr := lease.Release(t.Context())
		_, err := result()
		wantErr(t, err, core.ErrNotAcquired)
		wantErr(t, releaseErr, core.ErrLost)
	})
}

func TestHandOff_NotAfterComplete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local())
		lease := acquire(t, locks, "k")
		result := startWaiter(t, locks)
		time.Sleep(time.Millisecond)
		must(t, lease.Complete(t.Context(), []byte("paid"), time.Minute))

		_, err := result()
		wantResult(t, err, "paid")
	})
}

func TestHandOff_ResultKeepsItsFingerprint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local())
		first := acquire(t, locks, "k")
		result := startWaiter(t, locks, core.WithFingerprint("pay"))
		time.Sleep(time.Millisecond)
		release(t, first)

		next, err := result()
		must(t, err)
		must(t, next.Complete(t.Context(), []byte("paid"), time.Minute))
		wantResultOnlyFor(t, locks, "pay", "paid")
	})
}

func TestHandOff_StartsRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local())
		next := handOff(t, locks, acquire(t, locks, "k", core.WithoutRenewal()))
		time.Sleep(2 * core.DefaultTTL)
		release(t, next)
	})
}

func TestHandOff_InheritsNoAsyncRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		locks := newLocks(t, store)
		next := handOff(t, locks, acquire(t, locks, "k", core.WithAsyncRelease()))
		takeKey(t, store)
		wantErr(t, next.Release(t.Context()), core.ErrLost)
	})
}
