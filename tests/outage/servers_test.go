//go:build unix

package outage_test

import (
	"context"
	"database/sql"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"
	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/pglock"
)

// deployment is the servers of one backend.
type deployment struct {
	service core.Backend // for the service that meets the outage
	direct  core.Backend // for another instance, which has no delay and is used only while the servers are up

	clients []redis.UniversalClient // of both backends; pglock opens its own connections

	fail    func()
	restore func(roundTrip time.Duration)
}

func startPgx(t *testing.T) deployment { return startPostgres(t, "pgx", "") }

func startPq(t *testing.T) deployment {
	return startPostgres(t, "postgres", "binary_parameters=yes connect_timeout=1")
}

// startPostgres starts a server that crashes in an outage.
func startPostgres(t *testing.T, driverName, settings string) deployment {
	sqltest.Require(t, "postgres")
	server, err := sqltest.StartPostgres(sqltest.PostgresOptions{})
	must(t, err)
	t.Cleanup(server.Stop)

	dsn := func(socket string) string {
		return "user=postgres port=5432 sslmode=disable host=" + filepath.Dir(socket) + " " + settings
	}
	createTable(t, driverName, dsn(server.Socket()))

	dir, err := os.MkdirTemp("/tmp", "latchkit-proxy-") // the path of t.TempDir is too long for a socket
	must(t, err)
	socket, stopProxy := filepath.Join(dir, sqltest.PostgresSocketName), func() {}
	startProxy := func(roundTrip time.Duration) {
		stopProxy, err = sqltest.Delay{Network: "unix", Listen: socket, Upstream: server.Socket(), Replies: roundTrip}.Start()
		must(t, err)
	}
	startProxy(0)
	t.Cleanup(func() { stopProxy(); os.RemoveAll(dir) })

	return deployment{
		service: pglock.Backend(driverName, dsn(socket)),
		direct:  pglock.Backend(driverName, dsn(server.Socket())),
		fail:    func() { stopProxy(); server.Kill() },
		restore: func(roundTrip time.Duration) { must(t, server.Restart()); startProxy(roundTrip) },
	}
}

func createTable(t *testing.T, driverName, dsn string) {
	db, err := sql.Open(driverName, dsn)
	must(t, err)
	defer db.Close()
	_, err = db.Exec(pglock.Schema())
	must(t, err)
}

// behindProxies returns a deployment whose proxies refuse connections in an outage.
func behindProxies(service, direct core.Backend, clients []redis.UniversalClient, proxies ...*redistest.Proxy) deployment {
	return deployment{
		service: service,
		direct:  direct,
		clients: clients,
		fail: func() {
			for _, p := range proxies {
				p.Refuse()
			}
		},
		restore: func(roundTrip time.Duration) {
			for _, p := range proxies {
				p.Restore()
				p.Latency(roundTrip)
			}
		},
	}
}

func dialOnce(o *redis.Options) { o.DialerRetries = 1 }

func startRedis(t *testing.T) deployment {
	server := redistest.Start(t)
	proxy := server.Proxy(t)
	distant, direct := proxy.NewClient(dialOnce), server.Client()
	return behindProxies(core.Redis(distant), core.Redis(direct), []redis.UniversalClient{distant, direct}, proxy)
}

// startFullRedis starts a server that is out of memory in an outage.
func startFullRedis(t *testing.T) deployment {
	rdb := redistest.Start(t).Client()
	limit := func(bytes string) { must(t, rdb.ConfigSet(t.Context(), "maxmemory", bytes).Err()) }
	return deployment{
		service: core.Redis(rdb),
		direct:  core.Redis(rdb),
		clients: []redis.UniversalClient{rdb},
		fail:    func() { limit("1") },
		restore: func(time.Duration) { limit("0") },
	}
}

// startStarvedRedis starts a server that gets a fiftieth of a CPU after an outage, until the test ends.
// It is throttled as a container is, in periods of 100 ms.
func startStarvedRedis(t *testing.T) deployment {
	server := redistest.Start(t)
	var throttle sync.WaitGroup
	t.Cleanup(throttle.Wait)

	rdb, direct := server.NewClient(dialOnce), server.Client()
	return deployment{
		service: core.Redis(rdb),
		direct:  core.Redis(direct),
		clients: []redis.UniversalClient{rdb, direct},
		fail:    server.Kill,
		restore: func(time.Duration) {
			server.Restart()
			throttle.Go(func() {
				for t.Context().Err() == nil {
					server.Pause()
					time.Sleep(98 * time.Millisecond)
					server.Resume()
					time.Sleep(2 * time.Millisecond)
				}
			})
		},
	}
}

func startCluster(t *testing.T) deployment {
	cluster := redistest.StartCluster(t, 3, 0)
	var proxies []*redistest.Proxy
	proxyOf := map[string]string{}
	for _, node := range cluster.Nodes() {
		proxy := node.Proxy(t)
		proxies, proxyOf[node.Addr()] = append(proxies, proxy), proxy.Addr()
	}

	rdb := cluster.NewClient(func(o *redis.ClusterOptions) {
		o.Dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, proxyOf[address])
		}
	})
	direct := cluster.Client()
	return behindProxies(core.Redis(rdb), core.Redis(direct), []redis.UniversalClient{rdb, direct}, proxies...)
}

func startRedLock(t *testing.T) deployment {
	var proxies []*redistest.Proxy
	var distant, direct []redis.UniversalClient
	for _, server := range redistest.StartN(t, 3) {
		proxy := server.Proxy(t)
		proxies, distant, direct = append(proxies, proxy), append(distant, proxy.NewClient(dialOnce)), append(direct, server.Client())
	}
	return behindProxies(core.RedLock(distant), core.RedLock(direct), slices.Concat(distant, direct), proxies...)
}
