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

// failingNode is a node whose Acquire returns err, if that is set, after delay.
type failingNode struct {
	Node
	err   error
	delay time.Duration
}

func (f failingNode) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	time.Sleep(f.delay)
	if f.err != nil {
		return driver.Grant{}, f.err
	}
	return f.Node.Acquire(ctx, h)
}

func TestAcquire_OutageOnlyIfMajorityIsDown(t *testing.T) {
	var (
		healthy = failingNode{}
		down    = failingNode{err: driver.ErrUnsent}
		hung    = failingNode{err: driver.ErrUnavailable, delay: driver.TripLimit}
		noPool  = failingNode{err: driver.ErrInconclusive, delay: driver.TripLimit}
		slow    = failingNode{delay: time.Second}
		empty   = failingNode{err: ErrForgot}
		waiting = failingNode{err: &driver.QuarantineError{RetryAfter: time.Minute}}
	)
	for name, c := range map[string]struct {
		nodes        [3]failingNode
		first, later bool // whether the first call reports an outage, and one after the nodes' calls have ended
	}{
		"two down":                {[3]failingNode{down, down, healthy}, true, true},
		"two hung":                {[3]failingNode{hung, hung, healthy}, false, true},
		"two without connections": {[3]failingNode{noPool, noPool, healthy}, false, false},
		"two slow":                {[3]failingNode{slow, slow, healthy}, false, false},
		"down and no connection":  {[3]failingNode{down, noPool, healthy}, false, false},
		"down and empty":          {[3]failingNode{down, empty, empty}, false, false},
		"two down, one waiting":   {[3]failingNode{down, down, waiting}, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, nodes := newNodes(3)
				for i, f := range c.nodes {
					f.Node = nodes[i]
					nodes[i] = f
				}
				r := newEnrolled(t, nodes)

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

// probedNode is a node whose Acquire hangs. Its probes get a reply after pingTime.
type probedNode struct {
	Node
	pingTime time.Duration
	probedAt atomic.Pointer[time.Time]
}

func (p *probedNode) Acquire(context.Context, driver.Hold) (driver.Grant, error) {
	time.Sleep(driver.TripLimit)
	return driver.Grant{}, driver.ErrInconclusive
}

func (p *probedNode) StartProbe() {
	now := time.Now()
	p.probedAt.CompareAndSwap(nil, &now)
}

func (p *probedNode) FailsProbe(timeout time.Duration) bool {
	at := p.probedAt.Load()
	return at != nil && time.Since(*at) >= timeout && time.Since(*at) < p.pingTime
}

func TestAcquire_SilentProbesShowOutageEarly(t *testing.T) {
	const never = time.Hour
	for name, c := range map[string]struct {
		distance, pingTime time.Duration
		option             Option
		thirdOutage        time.Duration // when a fallback's breaker would open
	}{
		"hung":                 {time.Millisecond, never, nil, 630 * time.Millisecond},
		"hung and far away":    {50 * time.Millisecond, never, nil, 990 * time.Millisecond},
		"pool exhausted":       {time.Millisecond, 10 * time.Millisecond, nil, never},
		"far away":             {100 * time.Millisecond, 700 * time.Millisecond, WithNodeTimeout(150 * time.Millisecond), never},
		"a very short timeout": {time.Millisecond, 200 * time.Millisecond, WithNodeTimeout(10 * time.Millisecond), never},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, nodes := newNodes(3)
				for i := range 2 {
					nodes[i] = &probedNode{Node: distantNode{nodes[i], c.distance}, pingTime: c.pingTime}
				}
				r := newEnrolled(t, nodes, c.option)

				start, outages, got := time.Now(), 0, never
				for outages < 3 && time.Since(start) < 3*time.Second {
					if _, err := r.Acquire(t.Context(), hold(driver.NewOwner())); driver.IsOutage(err) {
						outages, got = outages+1, time.Since(start)
					}
					time.Sleep(10 * time.Millisecond)
				}
				if got != c.thirdOutage {
					t.Errorf("%d outages, the last after %v; want %v", outages, got, c.thirdOutage)
				}
				time.Sleep(10 * time.Second)
			})
		})
	}
}

func TestAcquire_MisconfiguredMajorityIsNoOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, nodes := newNodes(3)
		nodes[0] = failingNode{Node: nodes[0], err: driver.ErrInvalidOption}
		nodes[1] = failingNode{Node: nodes[1], err: driver.ErrInvalidOption}

		if err := attempt(newEnrolled(t, nodes)); !errors.Is(err, driver.ErrInvalidOption) || errors.Is(err, driver.ErrUnavailable) {
			t.Errorf("got %v", err)
		}
		time.Sleep(time.Second)
	})
}

func TestHungNode_BoundsCallsInFlight(t *testing.T) {
	onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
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

func TestTimeout_AdaptsUnlessSet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, nodes := newNodes(3)
		for i, n := range nodes {
			nodes[i] = distantNode{n, 400 * time.Millisecond}
		}

		if _, err := newEnrolled(t, nodes).Acquire(t.Context(), hold("default")); err != nil {
			t.Errorf("by default: %v", err)
		}
		fixed := newEnrolled(t, nodes, WithNodeTimeout(DefaultNodeTimeout))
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
		nodes[0] = distantNode{nodes[0], 300 * time.Millisecond}
		r := newEnrolled(t, nodes)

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
