package redlock

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// failing is a node whose Acquire returns err, if that is set, after delay.
type failing struct {
	Node
	err   error
	delay time.Duration
}

func (f failing) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	time.Sleep(f.delay)
	if f.err != nil {
		return driver.Grant{}, f.err
	}
	return f.Node.Acquire(ctx, h)
}

func TestAcquire_OutageOnlyIfMajorityIsDown(t *testing.T) {
	var (
		healthy = failing{}
		down    = failing{err: driver.ErrUnsent}
		hung    = failing{err: driver.ErrUnavailable, delay: driver.TripLimit}
		noPool  = failing{err: driver.ErrInconclusive, delay: driver.TripLimit}
		slow    = failing{delay: time.Second}
		empty   = failing{err: ErrForgot}
		waiting = failing{err: &driver.QuarantineError{RetryAfter: time.Minute}}
	)
	for name, c := range map[string]struct {
		nodes        [3]failing
		first, later bool // whether the first call reports an outage, and one after the nodes' verdict
	}{
		"two down":                {[3]failing{down, down, healthy}, true, true},
		"two hung":                {[3]failing{hung, hung, healthy}, false, true},
		"two without connections": {[3]failing{noPool, noPool, healthy}, false, false},
		"two slow":                {[3]failing{slow, slow, healthy}, false, false},
		"down and no connection":  {[3]failing{down, noPool, healthy}, false, false},
		"down and empty":          {[3]failing{down, empty, empty}, false, false},
		"two down, one waiting":   {[3]failing{down, down, waiting}, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, nodes := newNodes(3)
				for i, f := range c.nodes {
					f.Node = nodes[i]
					nodes[i] = f
				}
				r := enrolled(t, nodes)

				for i, want := range []bool{c.first, c.later} {
					_, err := r.Acquire(t.Context(), hold(fmt.Sprint(i)))
					if !errors.Is(err, driver.ErrUnavailable) || driver.IsOutage(err) != want {
						t.Errorf("call %d: outage %v, want %v: %v", i, driver.IsOutage(err), want, err)
					}
					time.Sleep(3 * time.Second)
				}
			})
		})
	}
}

func TestAcquire_MisconfiguredMajorityIsNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, nodes := newNodes(3)
		nodes[0] = failing{Node: nodes[0], err: driver.ErrInvalidOption}
		nodes[1] = failing{Node: nodes[1], err: driver.ErrInvalidOption}

		if err := attempt(enrolled(t, nodes)); !errors.Is(err, driver.ErrInvalidOption) || errors.Is(err, driver.ErrUnavailable) {
			t.Errorf("got %v", err)
		}
		time.Sleep(time.Second)
	})
}

func TestHungNode_BoundsCallsInFlight(t *testing.T) {
	bubble(t, func(t *testing.T, r *RedLock, nodes []*node) {
		early := hold("k")
		mustAcquire(t, r, &early)
		nodes[0].stop()

		peak := 0
		for i := range 1000 { // about 300 locks a second
			h := hold(fmt.Sprint(i))
			if _, err := r.Acquire(t.Context(), h); err != nil {
				t.Fatal(err)
			}
			if _, err := r.Release(t.Context(), h, driver.After{}); err != nil {
				t.Fatal(err)
			}
			if i == 500 {
				if _, err := r.Release(t.Context(), early, driver.After{}); err != nil {
					t.Fatal(err)
				}
			}

			hung := r.nodes[0]
			hung.mu.Lock()
			peak = max(peak, len(hung.queues))
			hung.mu.Unlock()
		}
		if peak > 4*maxStalledOwners {
			t.Errorf("%d goroutines waited for the hung node", peak)
		}

		nodes[0].resume()
		time.Sleep(15 * time.Second)
		if have := holders(t, nodes); have != nil {
			t.Errorf("%v missed a release", have)
		}
		next := hold("k")
		mustAcquire(t, r, &next)
		if have := holders(t, nodes); len(have) != len(nodes) {
			t.Errorf("after the recovery only %v have the lock", have)
		}
		time.Sleep(time.Minute)
	})
}

// far is a node with a fixed round-trip time.
type far struct {
	Node
	rtt time.Duration
}

func (f far) Recall(ctx context.Context) (Memory, error) {
	time.Sleep(f.rtt)
	return f.Node.Recall(ctx)
}

func (f far) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	time.Sleep(f.rtt)
	return f.Node.Acquire(ctx, h)
}

func TestTimeout_AdaptsUnlessSet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, nodes := newNodes(3)
		for i, n := range nodes {
			nodes[i] = far{n, 400 * time.Millisecond}
		}

		if _, err := enrolled(t, nodes).Acquire(t.Context(), hold("default")); err != nil {
			t.Errorf("by default: %v", err)
		}
		fixed := enrolled(t, nodes, WithNodeTimeout(DefaultNodeTimeout))
		if _, err := fixed.Acquire(t.Context(), hold("fixed")); !errors.Is(err, driver.ErrInconclusive) {
			t.Errorf("with WithNodeTimeout: %v", err)
		}
		time.Sleep(time.Second)
	})
}

// One far node is overtaken by every call. It is not stalled, so it must get every lock.
func TestFarNode_IsNotSkipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fakes, nodes := newNodes(3)
		nodes[0] = far{nodes[0], 300 * time.Millisecond}
		r := enrolled(t, nodes)

		for i := range 300 {
			if _, err := r.Acquire(t.Context(), hold(fmt.Sprint(i))); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Second)
		for i := range 300 {
			if info, _ := fakes[0].memory().Inspect(t.Context(), driver.Key{Name: fmt.Sprint(i)}); !info.Held {
				t.Fatalf("lock %d skipped the far node", i)
			}
		}
	})
}
