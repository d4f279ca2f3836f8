package redlock

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

func TestAcquire_NeedsMajority(t *testing.T) {
	onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
		nodes[0].stop()
		nodes[1].stop()
		h := hold("k")
		mustAcquire(t, r, &h)
		if _, err := r.Extend(t.Context(), h); err != nil {
			t.Error(err)
		}
		if _, err := r.Release(t.Context(), h, driver.After{}); err != nil {
			t.Error(err)
		}

		nodes[2].stop()
		start := time.Now()
		h = hold("k")
		if _, err := r.Acquire(t.Context(), h); !errors.Is(err, driver.ErrUnavailable) {
			t.Errorf("without a majority: %v", err)
		}
		if took := time.Since(start); took > DefaultNodeTimeout+maxLatency {
			t.Errorf("that took %v", took)
		}
		_, _ = r.Release(t.Context(), h, driver.After{}) // what the engine does then, again and again
		if have := holders(t, nodes[3:]); have != nil {
			t.Errorf("%v still have what was granted to nobody", have)
		}
		time.Sleep(5 * time.Second) // the calls that timed out are still executed, in any order
		for _, n := range nodes[:3] {
			n.resume()
		}
		_, _ = r.Release(t.Context(), h, driver.After{})
		time.Sleep(10 * time.Second)
		if have := holders(t, nodes); have != nil {
			t.Errorf("%v have what they granted when everybody had gone", have)
		}
	})
}

func TestAcquire_RollsBackMinority(t *testing.T) {
	onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
		rival := withSignature(hold("k"))
		for _, n := range nodes[:3] {
			if _, err := n.Acquire(t.Context(), rival); err != nil {
				t.Fatal(err)
			}
		}
		nodes[4].stop()
		_, err := r.Acquire(t.Context(), hold("k"))
		var busy *driver.NotAcquiredError
		if !errors.As(err, &busy) || busy.RetryAfter < 29*time.Second {
			t.Errorf("got %v", err)
		}
		time.Sleep(3 * maxLatency)
		if have := fmt.Sprint(holders(t, nodes[:4])); have != "[node0 node1 node2]" {
			t.Errorf("%s have it", have)
		}
		nodes[4].resume()
		time.Sleep(time.Second)
		if have := fmt.Sprint(holders(t, nodes)); have != "[node0 node1 node2]" {
			t.Errorf("%s have it", have)
		}
	})
}

func TestAcquire_SplitVoteHasOneWinner(t *testing.T) {
	for range 20 {
		onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
			errs := make(chan error, 3)
			for range cap(errs) {
				r := New(r.asNodes())
				if err := r.Check(); err != nil {
					t.Fatal(err)
				}
				go func() {
					_, err := r.Acquire(t.Context(), hold("k"))
					errs <- err
				}()
			}
			granted := 0
			for range cap(errs) {
				if err := <-errs; err == nil {
					granted++
				} else if !errors.Is(err, driver.ErrNotAcquired) {
					t.Error(err)
				}
			}
			if granted != 1 {
				t.Errorf("%d have it", granted)
			}
		})
	}
}

// Nobody is known to have a majority, so the caller is not told to wait for a whole TTL.
func TestAcquire_SplitVoteWithHungNode(t *testing.T) {
	onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
		for _, n := range nodes[:2] {
			if _, err := n.Acquire(t.Context(), withSignature(hold("k"))); err != nil {
				t.Fatal(err)
			}
		}
		nodes[4].stop()
		_, err := r.Acquire(t.Context(), hold("k"))
		var busy *driver.NotAcquiredError
		if !errors.As(err, &busy) || busy.RetryAfter > time.Second {
			t.Errorf("got %v", err)
		}
		nodes[4].resume()
	})
}

// One node hangs, and two rivals hold the key at some of the others.
func TestAcquire_WaitsForHungNodeOnce(t *testing.T) {
	onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
		rivals := []driver.Hold{withSignature(hold("k")), withSignature(hold("k"))}
		for i, n := range nodes[:3] {
			if _, err := n.Acquire(t.Context(), rivals[i/2]); err != nil {
				t.Fatal(err)
			}
		}
		nodes[4].stop()
		var took time.Duration
		for range 2 {
			start := time.Now()
			if _, err := r.Acquire(t.Context(), hold("k")); !errors.Is(err, driver.ErrNotAcquired) {
				t.Errorf("got %v", err)
			}
			took = time.Since(start)
		}
		if took >= DefaultNodeTimeout {
			t.Errorf("the second call took %v", took)
		}
		nodes[4].resume()
	})
}

// Two nodes are down, and two rivals hold one node each. A majority replies, so the key is busy.
func TestAcquire_BusyKeyIsNoOutage(t *testing.T) {
	onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
		for _, n := range nodes[:2] {
			if _, err := n.Acquire(t.Context(), withSignature(hold("k"))); err != nil {
				t.Fatal(err)
			}
		}
		for _, n := range nodes[3:] {
			n.stop()
			defer n.resume()
		}
		for range 5 {
			mustRefuse(t, r)
		}
	})
}

func TestAcquire_WinnerLeavesWaitQueues(t *testing.T) {
	onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
		if _, err := nodes[4].Acquire(t.Context(), withSignature(hold("k"))); err != nil {
			t.Fatal(err)
		}
		h := hold("k")
		h.Turn = "waiter"
		mustAcquire(t, r, &h)
		if info, err := nodes[4].Inspect(t.Context(), h.Key); err != nil || info.Waiters != 0 {
			t.Errorf("%d wait: %v", info.Waiters, err)
		}
	})
}

// The winner takes the nodes that its rival rolls back, so that its hold survives the loss of a
// node.
func TestAcquire_WinnerRepairsRivalsNodes(t *testing.T) {
	onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
		for _, n := range nodes[3:] {
			rival := hold("k")
			if _, err := n.memory().Acquire(t.Context(), rival); err != nil {
				t.Fatal(err)
			}
			time.AfterFunc(20*time.Millisecond, func() { _, _ = n.memory().Release(t.Context(), rival, driver.After{}) })
		}
		h := hold("k")
		mustAcquire(t, r, &h)
		time.Sleep(100 * time.Millisecond)
		nodes[0].loseData()
		if _, err := r.Extend(t.Context(), h); err != nil {
			t.Errorf("after one node lost it: %v", err)
		}
	})
}

// The work ran twice, and the second result reached some nodes first.
func TestAcquire_ReturnsResultOfMajority(t *testing.T) {
	onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
		for i, result := range []string{"second", "first", "first", "first", "second"} {
			_, _ = nodes[i].memory().Release(t.Context(), hold("k"), driver.After{Keep: time.Minute, Result: []byte(result), Late: true})
		}
		for range 50 {
			var busy *driver.NotAcquiredError
			if err := attempt(r); !errors.As(err, &busy) {
				t.Fatal(err)
			}
			if !busy.Completed || string(busy.Result) != "first" {
				t.Fatalf("completed %v, with %q", busy.Completed, busy.Result)
			}
		}
	})
}

// slowRelease is a node at which releases arrive late, if slow is set.
type slowRelease struct {
	Node
	slow *atomic.Bool
}

func (s slowRelease) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	if s.slow.Swap(false) {
		time.Sleep(20 * time.Millisecond)
	}
	return s.Node.Release(ctx, h, after)
}

// holdWithFreeSlot returns a hold of "k" that wins tie-breaks, and whose release overwrites no other
// in r.ended.
func holdWithFreeSlot(r *RedLock) driver.Hold {
	for {
		h := hold("k")
		h.Owner = "f" + h.Owner[1:]
		if slot, _ := r.ended.slot(withSignature(h).Note); slot.Load() == 0 {
			return h
		}
	}
}

// Two released holds linger at one node each. Nobody holds the key, so a caller must get it even
// though it loses the tie-break.
func TestAcquire_NotRefusedByOwnPendingReleases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, nodes := newNodes(3)
		var slow [2]atomic.Bool
		for i := range slow {
			nodes[i] = slowRelease{nodes[i], &slow[i]}
		}
		r := newEnrolled(t, nodes)

		for i := range slow {
			h := holdWithFreeSlot(r)
			if _, err := nodes[i].Acquire(t.Context(), withSignature(h)); err != nil {
				t.Fatal(err)
			}
			slow[i].Store(true)
			_, _ = r.Release(t.Context(), h, driver.After{})
			synctest.Wait()
		}

		h := hold("k")
		h.Owner = "0" + h.Owner[1:]
		if _, err := r.Acquire(t.Context(), h); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Second)
	})
}
