package redlock

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// This process's clock is far behind. Assuming that clock for an unreached node would cost each
// lock a second round trip, and prevent hand-offs.
func TestFence_IgnoresClockOfUnreachedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, backends := newNodes(5)
		for _, n := range nodes {
			n.clock = time.Second
		}
		_ = newEnrolled(t, backends) // by another process
		nodes[0].stop()
		grant, err := newEnrolled(t, backends).Acquire(t.Context(), hold("k"))
		if err != nil || grant.Ahead {
			t.Errorf("got %+v, %v", grant, err)
		}
		nodes[0].resume()
		time.Sleep(10 * time.Second)
	})
}

// The clocks differ by more than a round trip, up to an hour, and each grant has another majority.
func TestFence_GrowsWithSkewedClocks(t *testing.T) {
	for _, fast := range []time.Duration{20 * time.Millisecond, time.Second, time.Hour} {
		onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
			nodes[0].clock = fast
			last := int64(0)
			for i := range 60 { // each way to end a hold meets each missing node four times
				nodes[i%5].stop()
				process := New(r.asNodes())
				_ = process.Check()
				h := hold("k")
				mustAcquire(t, process, &h)
				if h.Fence <= last {
					t.Fatalf("%v: fence %d after %d", fast, h.Fence, last)
				}
				last = h.Fence
				switch i % 3 {
				case 0:
					_, _ = process.Release(t.Context(), h, driver.After{})
				case 1:
					_ = process.ForceRelease(t.Context(), h.Key)
				case 2:
					time.Sleep(h.TTL)
				}
				nodes[i%5].resume()
				time.Sleep(3 * maxLatency)
			}
		})
	}
}

// After a ForceRelease, tokens are ahead of all clocks for a while. A holder that is forced out
// then must still have the smaller token.
func TestFence_GrowsAcrossTwoForceReleases(t *testing.T) {
	onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
		first, second := hold("k"), hold("k")
		if err := r.ForceRelease(t.Context(), first.Key); err != nil {
			t.Fatal(err)
		}
		for i := range 10 { // one node's counter has advanced
			_, _ = nodes[0].memory().Acquire(t.Context(), hold(fmt.Sprint("other", i)))
		}
		nodes[3].stop()
		nodes[4].stop()
		mustAcquire(t, r, &first)
		nodes[3].resume()
		nodes[4].resume()
		time.Sleep(3 * maxLatency)
		for _, n := range nodes { // as by a ForceRelease that sent its token before this grant
			_ = n.memory().ForceRelease(t.Context(), first.Key)
		}
		other := New(r.asNodes())
		_ = other.Check()
		nodes[0].stop()
		mustAcquire(t, other, &second)
		nodes[0].resume()
		if second.Fence <= first.Fence {
			t.Errorf("fence %d after %d", second.Fence, first.Fence)
		}
	})
}

// One clock is an hour ahead, and all nodes know a token from it. The other clocks do not catch up
// with the tokens that follow.
func TestFence_GrowsAheadOfMostClocks(t *testing.T) {
	onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
		nodes[0].clock = time.Hour
		<-r.startProbe(0).done // it knows of that
		first := hold("k")
		first.Fence = time.Now().Add(time.Hour).UnixMicro()
		for _, n := range nodes {
			_, _ = n.Acquire(t.Context(), first)
			_, _ = n.Release(t.Context(), first, driver.After{})
		}
		for i := range 10 { // one node's counter has advanced
			_, _ = nodes[1].memory().Acquire(t.Context(), hold(fmt.Sprint("other", i)))
		}
		nodes[0].stop()
		nodes[4].stop()
		second := hold("k")
		mustAcquire(t, r, &second)
		nodes[4].resume()
		time.Sleep(second.TTL + time.Second) // nobody has released it
		nodes[1].stop()
		other, third := New(r.asNodes()), hold("k")
		_ = other.Check()
		mustAcquire(t, other, &third)
		if third.Fence <= second.Fence {
			t.Errorf("fence %d after %d", third.Fence, second.Fence)
		}
		nodes[0].resume()
		nodes[1].resume()
	})
}

func (r *RedLock) asNodes() (nodes []Node) {
	for _, m := range r.nodes {
		nodes = append(nodes, m.Node)
	}
	return nodes
}

// A ForceRelease moves the tokens ahead. Nodes that lose this must not grant smaller ones, however
// short their quarantine is.
func TestFence_GrowsWhenForceReleaseIsLost(t *testing.T) {
	onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
		r = newEnrolled(t, r.asNodes(), WithMaxTTL(500*time.Millisecond))
		first, second := hold("k"), hold("k")
		first.TTL, second.TTL = 500*time.Millisecond, 500*time.Millisecond
		if err := r.ForceRelease(t.Context(), driver.Key{Name: "other"}); err != nil {
			t.Fatal(err)
		}
		mustAcquire(t, r, &first)
		for _, n := range nodes[:3] {
			n.loseData()
		}
		r = newEnrolled(t, r.asNodes(), WithMaxTTL(500*time.Millisecond))
		time.Sleep(600 * time.Millisecond)
		for _, n := range nodes[3:] {
			n.stop()
			defer n.resume()
		}
		if mustAcquire(t, r, &second); second.Fence <= first.Fence {
			t.Errorf("fence %d after %d", second.Fence, first.Fence)
		}
	})
}

// The second reader's majority lacks the node with the fastest clock, which is ahead by less or by
// more than a round trip.
func TestFence_GrowsFromReaderToReader(t *testing.T) {
	for _, fast := range []time.Duration{10 * time.Millisecond, 100 * time.Millisecond, time.Hour} {
		onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
			nodes[0].clock = fast
			other := newEnrolled(t, r.asNodes())
			first, second := hold("k"), hold("k")
			first.Kind, second.Kind = driver.Shared, driver.Shared
			nodes[0].stop()
			time.AfterFunc(20*time.Millisecond, nodes[0].resume)
			acquireWithout(t, r, &first, nodes[3:]...)
			if acquireWithout(t, other, &second, nodes[0]); second.Fence <= first.Fence {
				t.Errorf("%v: fence %d after %d", fast, second.Fence, first.Fence)
			}
		})
	}
}

// No node has received the token of the deleted hold. The engine takes the larger token for the
// newer hold.
func TestFence_GrowsInProcessAfterKeyIsDeleted(t *testing.T) {
	onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
		nodes[0].clock = 100 * time.Millisecond
		first, second := hold("k"), hold("k")
		acquireWithout(t, r, &first, nodes[3:]...)
		for _, n := range nodes {
			_ = n.memory().ForceRelease(t.Context(), first.Key)
		}
		if acquireWithout(t, r, &second, nodes[0]); second.Fence <= first.Fence {
			t.Errorf("fence %d after %d", second.Fence, first.Fence)
		}
	})
}

// acquireWithout acquires h while some nodes are paused.
func acquireWithout(t *testing.T, r *RedLock, h *driver.Hold, stopped ...*node) {
	t.Helper()
	for _, n := range stopped {
		n.stop()
	}
	grant, err := r.Acquire(t.Context(), *h)
	if h.Fence = grant.Fence; err != nil {
		t.Error(err)
	}
	for _, n := range stopped {
		n.resume()
	}
	time.Sleep(2 * maxLatency)
}

// noExtend is a node that grants holds but fails every Extend.
type noExtend struct{ Node }

func (noExtend) Extend(context.Context, driver.Hold) (driver.Grant, error) {
	return driver.Grant{}, driver.ErrUnavailable
}

func TestFence_ReaderNeedsOneRoundTripWithClocksInSync(t *testing.T) {
	onFakeClock(t, func(t *testing.T, _ *RedLock, nodes []*node) {
		r := newEnrolled(t, []Node{noExtend{nodes[0]}, noExtend{nodes[1]}, noExtend{nodes[2]}})
		nodes[0].stop()
		nodes[1].stop()
		time.AfterFunc(20*time.Millisecond, nodes[0].resume)
		defer nodes[1].resume()
		h := hold("k")
		h.Kind = driver.Shared
		mustAcquire(t, r, &h)
	})
}
