package redisstore_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/driver/drivertest"
	"github.com/latchkit/latchkit/core/internal/redisstore"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

func runConformance(t *testing.T, rdb redis.UniversalClient) {
	drivertest.Run(t, func(*testing.T) driver.Backend { return redisstore.New(rdb) })
}

func TestConformance_Timestamp(t *testing.T) {
	rdb := redistest.Start(t).Client()
	drivertest.Run(t, func(*testing.T) driver.Backend { return redisstore.NewTimestamp(rdb) })
}

func TestConformance_ClusterNodeWithPlainClient(t *testing.T) {
	runConformance(t, redistest.StartCluster(t, 1, 0).Nodes()[0].Client())
}

func TestConformance_DistantServer(t *testing.T) {
	proxy := redistest.Start(t).Proxy(t)
	rdb := proxy.NewClient(nil)
	proxy.Latency(2 * time.Millisecond)
	runConformance(t, rdb)
}
