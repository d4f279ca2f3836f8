package fallback_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sony/gobreaker/v2"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/fallback"
)

// The old master never returns, and the new one has not received the latest locks.
func TestFailover_LeasesMoveToNewMaster(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		c := newCluster()
		var reported degradations
		locks, elsewhere := newEngine(t, fallback.Wrap(c, reported.option())), newEngine(t, c)
		c.set("a", down)
		var leases []*core.Lease
		for i := range 20 {
			leases = append(leases, acquire(t, locks, fmt.Sprint("a", i), core.WithTTL(time.Duration(i+1)*time.Second)))
		}
		c.mu.Lock()
		c.sharded = func(string) string { return "b" }
		c.mu.Unlock()
		wantState(t, locks, "a", "open")
		wantState(t, locks, "a", "closed")
		time.Sleep(time.Minute)
		for _, lease := range leases {
			if _, err := elsewhere.Acquire(t.Context(), lease.Key()); !errors.Is(err, core.ErrNotAcquired) {
				t.Errorf("%s is held, and another process gets %v", lease.Key(), err)
			}
			release(t, lease)
		}
		if n := reported.count(fallback.TakenElsewhere); n > 0 {
			t.Errorf("%d keys were reported as taken elsewhere", n)
		}
	})
}

// A local lease's key moves to a healthy node. The next renewal stores it there, but arrives after
// the release.
func TestFailover_ReleaseOvertakesRenewal(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := delayedAcquireCluster{newCluster()}
		locks, elsewhere := newEngine(t, fallback.Wrap(s)), newEngine(t, s.memory)
		s.set("k", down)
		lease := acquire(t, locks, "k")
		s.store.mu.Lock()
		s.sharded = func(string) string { return "other" }
		s.store.mu.Unlock()
		go func() { _ = lease.Extend(context.Background(), time.Minute) }()
		time.Sleep(10 * time.Millisecond)
		_ = lease.Release(t.Context()) // the new node does not have it yet
		time.Sleep(time.Second)
		next, err := elsewhere.Acquire(t.Context(), "k")
		if err != nil {
			t.Fatalf("the key is held for nobody: %v", err)
		}
		release(t, next)
	})
}

func TestCluster_OneBreakerPerNode(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		c := newCluster()
		locks := newEngine(t, fallback.Wrap(c))
		c.set("a", down)
		a, b := acquire(t, locks, "a1"), acquire(t, locks, "b1")
		if !a.Degraded() || b.Degraded() {
			t.Errorf("degraded: a %v, b %v", a.Degraded(), b.Degraded())
		}
		wantState(t, locks, "a", "open")
		wantState(t, locks, "b", "closed")
		c.set("a", none)
		wantState(t, locks, "a", "closed")
		release(t, a)
		release(t, b)
	})
}

// One key's slot is migrating at recovery. All other keys are resynced at once, and that one later.
func TestResync_SkipsMigratingSlot(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks := newEngine(t, fallback.Wrap(s))
		openBreaker(t, s, locks, down)
		lease := acquire(t, locks, "moved", core.WithTTL(time.Minute))
		s.set("moved", migrating)
		s.set("", none)
		wantState(t, locks, "", "closed")
		if other := acquire(t, locks, "other"); other.Degraded() {
			t.Error("another key is locked only locally")
		}
		s.set("moved", none)
		time.Sleep(2 * time.Second)
		if _, err := newEngine(t, s).Acquire(t.Context(), "moved"); !errors.Is(err, core.ErrNotAcquired) {
			t.Errorf("another process may have the key: %v", err)
		}
		release(t, lease)
	})
}

// deferResync makes the slot of "k" migrate during recovery, so that the key is resynced later.
func deferResync(t *testing.T, s *store, locks *core.Locks) {
	t.Helper()
	openBreaker(t, s, locks, down)
	early := acquire(t, locks, "k")
	s.set("k", migrating)
	s.set("", none)
	wantState(t, locks, "", "closed")
	release(t, early)
	s.set("k", none)
}

// Just as the deferred resync runs, a caller acquires the key and retries after a lost reply.
func TestResync_DeferredKeepsRetriedGrant(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks, elsewhere := newEngine(t, fallback.Wrap(lostReplyStore{s, map[string]bool{}})), newEngine(t, s)
		deferResync(t, s, locks)
		time.Sleep(980 * time.Millisecond)
		lease := acquire(t, locks, "k")
		time.Sleep(100 * time.Millisecond)
		if _, err := elsewhere.Acquire(t.Context(), "k"); !errors.Is(err, core.ErrNotAcquired) {
			t.Errorf("two holders; the first has %v left: %v", lease.Remaining(), err)
		}
		release(t, lease)
	})
}

func TestResync_DeferredDoesNotUndoForceRelease(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := newStore()
		locks, elsewhere := newEngine(t, fallback.Wrap(s)), newEngine(t, s)
		deferResync(t, s, locks)
		lease := acquire(t, locks, "k")
		if err := elsewhere.ForceRelease(t.Context(), "k"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		release(t, acquire(t, elsewhere, "k"))
		_ = lease.Release(t.Context())
	})
}

// The key has moved to a healthy node that does not have the lock, and that may fail briefly at the
// completion.
func TestFailover_CompletionReachesNewMaster(t *testing.T) {
	for name, early := range map[string]bool{"locked locally": false, "carried over": true} {
		t.Run(name, func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				c := newCluster()
				locks := newEngine(t, fallback.Wrap(c), core.WithTTL(6*time.Second))
				var lease *core.Lease
				if early {
					lease = acquire(t, locks, "a1")
				}
				c.set("a", down)
				if release(t, acquire(t, locks, "a2")); early {
					time.Sleep(3 * time.Second) // a renewal
					c.restart()
				} else {
					lease = acquire(t, locks, "a1")
				}
				c.mu.Lock()
				c.sharded = func(string) string { return "b" }
				c.mu.Unlock()
				if !early {
					c.set("b", down)
					time.AfterFunc(60*time.Millisecond, func() { c.set("b", none) })
				}
				_ = lease.ReleaseAfter(t.Context(), time.Hour)
				time.Sleep(time.Second)
				if _, err := newEngine(t, c).Acquire(t.Context(), "a1"); !errors.Is(err, core.ErrNotAcquired) {
					t.Errorf("another process gets %v", err)
				}
			})
		})
	}
}

func TestFailover_RenewalStoresLeaseOnNewMaster(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		c := newCluster()
		locks := newEngine(t, fallback.Wrap(c, fallback.WithBreaker(gobreaker.Settings{Timeout: time.Minute,
			ReadyToTrip: func(c gobreaker.Counts) bool { return c.ConsecutiveFailures >= 3 }})))
		lease := acquire(t, locks, "a1", core.WithTTL(6*time.Second))
		c.set("a", down)
		release(t, acquire(t, locks, "a2"))
		time.Sleep(3 * time.Second) // a renewal
		c.restart()
		c.mu.Lock()
		c.sharded = func(string) string { return "b" }
		c.mu.Unlock()
		time.Sleep(10 * time.Second)
		if err := lease.Context().Err(); err != nil {
			t.Errorf("the lease ended with %v, want it to outlast the failover", context.Cause(lease.Context()))
		}
		if _, err := newEngine(t, c).Acquire(t.Context(), "a1"); !errors.Is(err, core.ErrNotAcquired) {
			t.Errorf("another process gets %v", err)
		}
		release(t, lease)
	})
}

// The new master tells two renewals that the lease is gone. One stores it before the other gets its
// reply.
func TestFailover_ConcurrentRenewals(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		c := newCluster()
		locks := newEngine(t, fallback.Wrap(c))
		c.set("a", down)
		lease := acquire(t, locks, "a1")
		c.mu.Lock()
		c.sharded = func(string) string { return "b" }
		c.mu.Unlock()
		var both sync.WaitGroup
		for _, f := range []fault{slow, none} {
			c.set("b", f)
			both.Go(func() {
				if err := lease.Extend(t.Context(), time.Minute); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		both.Wait()
		release(t, lease)
	})
}
