package redlock

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// flakyNode is a node behind a bad connection.
type flakyNode struct {
	*node
	cut  atomic.Bool // nothing comes through
	once bool        // after one more Acquire no other is sent
	sent bool
	late atomic.Bool                 // the next Acquire times out, and arrives after the next Release
	held atomic.Pointer[driver.Hold] // that one
}

func (d *flakyNode) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if d.late.Swap(false) {
		d.held.Store(&h)
		time.Sleep(driver.TripLimit)
		return driver.Grant{}, driver.ErrUnavailable
	}
	if d.sent {
		return driver.Grant{}, driver.ErrUnsent
	}
	d.sent = d.once
	return d.node.Acquire(ctx, h)
}

func (d *flakyNode) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	if d.cut.Load() {
		time.Sleep(driver.TripLimit)
		return false, driver.ErrUnavailable
	}
	others, err := d.node.Release(ctx, h, after)
	if late := d.held.Swap(nil); late != nil {
		_, _ = d.node.Acquire(ctx, *late)
	}
	return others, err
}

// withFlakyNode runs test with three nodes, of which the first is flaky.
func withFlakyNode(t *testing.T, test func(t *testing.T, r *RedLock, first *flakyNode)) {
	synctest.Test(t, func(t *testing.T) {
		nodes, backends := newNodes(3)
		first := &flakyNode{node: nodes[0]}
		backends[0] = first
		r := newEnrolled(t, backends)
		test(t, r, first)
		time.Sleep(6 * time.Second)
		if have := holders(t, nodes); len(have) > 0 {
			t.Errorf("%v have the key for nobody", have)
		}
		_ = r.Close()
	})
}

func TestRetry_ReleaseReachesRecoveredNode(t *testing.T) {
	for name, closes := range map[string]bool{"alone": false, "beside an engine that has closed": true} {
		t.Run(name, func(t *testing.T) {
			withFlakyNode(t, func(t *testing.T, r *RedLock, first *flakyNode) {
				if closes {
					_ = r.Close()
				}
				h := hold("k")
				mustAcquire(t, r, &h)
				first.cut.Store(true)
				if _, err := r.Release(t.Context(), h, driver.After{}); err != nil {
					t.Fatal(err)
				}
				time.Sleep(3 * time.Second)
				first.cut.Store(false)
			})
		})
	}
}

func TestRetry_SendsRestOfCooldown(t *testing.T) {
	withFlakyNode(t, func(t *testing.T, r *RedLock, first *flakyNode) {
		h := hold("k")
		mustAcquire(t, r, &h)
		first.cut.Store(true)
		if _, err := r.Release(t.Context(), h, driver.After{Keep: 10 * time.Second}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(8 * time.Second)
		first.cut.Store(false)
		time.Sleep(3 * time.Second)
		if info, err := first.memory().Inspect(t.Context(), h.Key); err != nil || info.Completed {
			t.Errorf("after the cooldown the node has %+v, %v", info, err)
		}
	})
}

// Otherwise one more loss of data would let the work run again.
func TestRetry_CompletionWaitsForLongOutage(t *testing.T) {
	withFlakyNode(t, func(t *testing.T, r *RedLock, first *flakyNode) {
		h := hold("k")
		mustAcquire(t, r, &h)
		first.cut.Store(true)
		if _, err := r.Release(t.Context(), h, driver.After{Keep: 24 * time.Hour}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		first.cut.Store(false)
		time.Sleep(time.Minute)
		if info, err := first.memory().Inspect(t.Context(), h.Key); err != nil || !info.Completed {
			t.Errorf("the node has %+v, %v", info, err)
		}
	})
}

// The repair of a node times out, and reaches it after the release.
func TestRetry_RemovesLateRepair(t *testing.T) {
	withFlakyNode(t, func(t *testing.T, r *RedLock, first *flakyNode) {
		h := hold("k")
		mustAcquire(t, r, &h)
		_ = first.memory().ForceRelease(t.Context(), h.Key) // as by eviction
		first.late.Store(true)
		if _, err := r.Extend(t.Context(), h); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		if _, err := r.Release(t.Context(), h, driver.After{}); err != nil {
			t.Fatal(err)
		}
	})
}

// The engine repeats a release until it succeeds. A node that recovers must not have to wait for a
// long backoff.
func TestRetry_NewReleaseResetsBackoff(t *testing.T) {
	withFlakyNode(t, func(t *testing.T, r *RedLock, first *flakyNode) {
		h := hold("k")
		h.TTL = time.Minute
		mustAcquire(t, r, &h)
		first.cut.Store(true)
		for range 8 {
			_, _ = r.Release(t.Context(), h, driver.After{})
			time.Sleep(3 * time.Second)
		}
		first.cut.Store(false)
		_, _ = r.Release(t.Context(), h, driver.After{})
	})
}

// An earlier vote took the node, and the last one did not reach it.
func TestRollBack_IncludesEarlierVotes(t *testing.T) {
	withFlakyNode(t, func(t *testing.T, r *RedLock, first *flakyNode) {
		for i, m := range r.nodes[1:] { // the two others have gone to one each
			rival := hold("k")
			rival.Owner, rival.TTL = strconv.Itoa(i)+rival.Owner[1:], time.Second
			if a := r.acquireAt(t.Context(), m, withSignature(rival)); a.err != nil {
				t.Fatal(a.err)
			}
		}
		first.once = true
		h := hold("k")
		h.Owner = "f" + h.Owner[1:] // wins the tie-break, so it votes again
		if _, err := r.Acquire(t.Context(), h); !errors.Is(err, driver.ErrNotAcquired) {
			t.Fatal(err)
		}
	})
}
