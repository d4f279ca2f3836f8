package redlock

import (
	"context"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/driver/drivertest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

func TestConformance_InMemory(t *testing.T) {
	_, nodes := newNodes(5)
	drivertest.Run(t, func(t *testing.T) driver.Backend {
		return retriesExtend{newEnrolled(t, nodes, WithNodeTimeout(time.Second))}
	})
}

func TestConformance_Redis(t *testing.T) {
	servers := redistest.StartN(t, 5)
	drivertest.Run(t, func(t *testing.T) driver.Backend { return retriesExtend{newOnServers(t, servers)} })
}

// retriesExtend repeats a renewal that has timed out, as the engine does. The suite's short TTLs
// leave the nodes only 150 ms, which a busy machine can miss.
type retriesExtend struct{ *RedLock }

func (r retriesExtend) Extend(ctx context.Context, h driver.Hold) (grant driver.Grant, err error) {
	for range 10 {
		if grant, err = r.RedLock.Extend(ctx, h); !isUnavailable(err) {
			break
		}
	}
	return grant, err
}
