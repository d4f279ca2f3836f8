package redlock

import (
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// The nodes lose their data one after another. The hold is repaired, and excludes others
// throughout.
func TestExtend_SurvivesRollingDataLoss(t *testing.T) {
	for _, kind := range []driver.Kind{driver.Exclusive, driver.Shared} {
		onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
			h := hold("k")
			h.Kind = kind
			mustAcquire(t, r, &h)
			for range 3 {
				for _, n := range nodes {
					n.loseData()
					mustRefuse(t, r)
					time.Sleep(10 * time.Second)
					if _, err := r.Extend(t.Context(), h); err != nil {
						t.Fatal(err)
					}
					time.Sleep(3 * maxLatency)
					if have := holders(t, nodes); len(have) != 5 {
						t.Fatalf("only %v have it", have)
					}
				}
			}
		})
	}
}

// A renewal repairs a node that has lost the hold, but never after the release.
func TestExtend_ConcurrentReleaseLeavesNothing(t *testing.T) {
	for _, latency := range []time.Duration{0, maxLatency} {
		onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
			for _, n := range nodes {
				n.latency = latency
			}
			for range 400 {
				h := hold("k")
				mustAcquire(t, r, &h)
				_ = nodes[0].memory().ForceRelease(t.Context(), h.Key) // as by eviction
				var both sync.WaitGroup
				both.Go(func() { _, _ = r.Extend(t.Context(), h) })
				both.Go(func() {
					time.Sleep(rand.N(latency + 1))
					_, _ = r.Release(t.Context(), h, driver.After{})
				})
				both.Wait()
				time.Sleep(3 * maxLatency)
				if have := holders(t, nodes); len(have) > 0 {
					t.Fatalf("%v have the key for nobody", have)
				}
			}
		})
	}
}

func TestExtend_NoRepairWithoutMajority(t *testing.T) {
	onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
		h := hold("k")
		mustAcquire(t, r, &h)
		for _, n := range nodes[:3] {
			n.loseData()
		}
		if _, err := r.Extend(t.Context(), h); !errors.Is(err, driver.ErrGone) {
			t.Errorf("got %v", err)
		}
		time.Sleep(time.Second)
		if have := holders(t, nodes[:3]); have != nil {
			t.Errorf("%v have it again", have)
		}
	})
}

// A majority has lost the hold, but one of those nodes hangs, so the first renewal cannot tell.
func TestExtend_UndecidedRenewalRevivesNothing(t *testing.T) {
	for _, kind := range []driver.Kind{driver.Exclusive, driver.Shared} {
		onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
			h := hold("k")
			h.Kind = kind
			mustAcquire(t, r, &h)
			for _, n := range nodes[:3] {
				_ = n.memory().ForceRelease(t.Context(), h.Key) // as by eviction
			}

			nodes[0].stop()
			if _, err := r.Extend(t.Context(), h); !errors.Is(err, driver.ErrUnavailable) {
				t.Errorf("Extend (%v) while the node hangs returned %v, want ErrUnavailable", kind, err)
			}
			nodes[0].resume()
			time.Sleep(time.Second)

			if _, err := r.Extend(t.Context(), h); !errors.Is(err, driver.ErrGone) {
				t.Errorf("the next Extend (%v) returned %v, want ErrGone", kind, err)
			}
		})
	}
}

// A node has lost its data, and a losing attempt holds the key there for a moment. The holder must
// get the node back, or the next restarts would cost it the majority.
func TestExtend_RepairsAfterRivalRollsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, backends := newNodes(3)
		r, h, rival := newEnrolled(t, backends), hold("k"), hold("k")
		mustAcquire(t, r, &h)
		nodes[0].loseData()
		if _, err := nodes[0].memory().Acquire(t.Context(), rival); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(20*time.Millisecond, func() { _, _ = nodes[0].memory().Release(t.Context(), rival, driver.After{}) })
		if _, err := r.Extend(t.Context(), h); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Second)
		if info, err := nodes[0].memory().Inspect(t.Context(), h.Key); err != nil || !info.Held {
			t.Errorf("the node has %+v, %v", info, err)
		}
	})
}

// A longer hold would outlast the quarantine of the nodes that lose it.
func TestExtend_BeyondMaxTTL(t *testing.T) {
	onFakeClock(t, func(t *testing.T, r *RedLock, _ []*node) {
		h := hold("k")
		mustAcquire(t, r, &h)
		h.TTL = DefaultMaxTTL + time.Millisecond
		if _, err := r.Extend(t.Context(), h); !errors.Is(err, driver.ErrInvalidOption) {
			t.Errorf("Extend by %v returned %v, want ErrInvalidOption", h.TTL, err)
		}
	})
}
