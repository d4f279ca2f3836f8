package redlock

import (
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/redis/go-redis/v9"
	"testing"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/driver/drivertest"
)

func TestConformanceOverMemory(t *testing.T) {
	_, nodes := newNodes(5)
	drivertest.Run(t, func(t *testing.T) driver.Backend { return enrolled(t, nodes) })
}

func TestConformanceOverRedis(t *testing.T) {
	servers := redistest.StartN(t, 5)
	drivertest.Run(t, func(t *testing.T) driver.Backend { return enrolled(t, Redis(clients(servers))) })
}

// clients returns new connections to the servers, as another process has.
func clients(servers []*redistest.Server) (all []redis.UniversalClient) {
	for _, s := range servers {
		all = append(all, s.Client())
	}
	return all
}
