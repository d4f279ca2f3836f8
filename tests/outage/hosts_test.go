//go:build unix

package outage_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/deadhost"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/pglock"
)

// host is an address in front of a server, which can drop packets.
type host struct {
	t        *testing.T
	port     int
	upstream string
	stop     func() // ends the proxy or the dropping
}

func startHost(t *testing.T, upstream string) *host {
	h := &host{t: t, port: redistest.Port(t), upstream: upstream, stop: func() {}}
	h.forward()
	t.Cleanup(func() { h.stop() })
	return h
}

func (h *host) addr() string { return fmt.Sprint("127.0.0.1:", h.port) }

func (h *host) forward() {
	h.stop()
	stop, err := sqltest.Delay{Network: "tcp", Listen: h.addr(), Upstream: h.upstream}.Start()
	must(h.t, err)
	h.stop = stop
}

func (h *host) dropPackets() {
	h.stop()
	h.stop = deadhost.StartAt(h.t, h.port)
}

func (h *host) newRedisClient(configure func(*redis.Options)) *redis.Client {
	options := &redis.Options{Addr: h.addr()}
	configure(options)
	rdb := redis.NewClient(options)
	h.t.Cleanup(func() { rdb.Close() })
	return rdb
}

// behindHosts returns a deployment whose hosts drop packets in an outage.
func behindHosts(service, direct core.Backend, hosts ...*host) deployment {
	return deployment{
		service: service,
		direct:  direct,
		fail: func() {
			for _, h := range hosts {
				h.dropPackets()
			}
		},
		restore: func(time.Duration) {
			for _, h := range hosts {
				h.forward()
			}
		},
	}
}

func droppingRedis(configure func(*redis.Options)) func(*testing.T) deployment {
	return func(t *testing.T) deployment {
		server := redistest.Start(t)
		h := startHost(t, server.Addr())
		return behindHosts(core.Redis(h.newRedisClient(configure)), core.Redis(server.Client()), h)
	}
}

func droppingRedLock(t *testing.T) deployment {
	var hosts []*host
	var distant, direct []redis.UniversalClient
	for _, server := range redistest.StartN(t, 3) {
		h := startHost(t, server.Addr())
		hosts, distant, direct = append(hosts, h), append(distant, h.newRedisClient(dialOnce)), append(direct, server.Client())
	}
	return behindHosts(core.RedLock(distant), core.RedLock(direct), hosts...)
}

func droppingPostgres(driverName, settings string) func(*testing.T) deployment {
	return func(t *testing.T) deployment {
		sqltest.Require(t, "postgres")
		port := redistest.Port(t)
		server, err := sqltest.StartPostgres(sqltest.PostgresOptions{Port: port})
		must(t, err)
		t.Cleanup(server.Stop)

		dsn := func(port int) string {
			return fmt.Sprintf("user=postgres sslmode=disable host=127.0.0.1 port=%d %s", port, settings)
		}
		createTable(t, driverName, dsn(port))
		h := startHost(t, fmt.Sprint("127.0.0.1:", port))
		return behindHosts(pglock.Backend(driverName, dsn(h.port)), pglock.Backend(driverName, dsn(port)), h)
	}
}
