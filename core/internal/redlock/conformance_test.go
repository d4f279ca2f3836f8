package redlock

import (
	"context"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/driver/drivertest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

func TestConformance_InMemory(t *testing.T) {
	_, nodes := newNodes(5)
	drivertest.Run(t, func(t *testing.T) driver.Backend {
		return steadyRedLock{newEnrolled(t, nodes, WithNodeTimeout(time.Second)), t}
	})
}

func TestConformance_Redis(t *testing.T) {
	servers := redistest.StartN(t, 5)
	drivertest.Run(t, func(t *testing.T) driver.Backend { return steadyRedLock{newOnServers(t, servers), t} })
}

// steadyRedLock is a RedLock whose results in the suite do not depend on the speed of its nodes. The
// suite expects a call to be complete when it returns, but a RedLock waits only for a majority.
type steadyRedLock struct {
	*RedLock
	t *testing.T
}

// Extend repeats a renewal that has timed out, as the engine does. The suite's short TTLs leave the
// nodes only 150 ms, which a busy machine can miss.
func (r steadyRedLock) Extend(ctx context.Context, h driver.Hold) (grant driver.Grant, err error) {
	for range 10 {
		if grant, err = r.RedLock.Extend(ctx, h); !isUnavailable(err) {
			break
		}
	}
	return grant, err
}

// Release keeps a late release in order with the calls of other owners. A node that got it before
// the holder's Acquire, or after the holder's Release, would find the key free and complete it.
func (r steadyRedLock) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	if after.Late {
		r.awaitIdleNodes()
		defer r.awaitIdleNodes()
	}
	return r.RedLock.Release(ctx, h, after)
}

// ForceRelease first lets earlier calls finish, because one that it overtook would take the key again.
func (r steadyRedLock) ForceRelease(ctx context.Context, key driver.Key) error {
	r.awaitIdleNodes()
	return r.RedLock.ForceRelease(ctx, key)
}

func (r steadyRedLock) awaitIdleNodes() {
	r.t.Helper()
	for _, n := range r.nodes {
		testwait.Until(r.t, n.Name()+" is idle", n.isIdle)
	}
}
