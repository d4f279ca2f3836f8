package redisconn_test

import (
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

var fullMatrix = flag.Bool("matrix.full", false, "run every combination of client, setting and distance")

type clientKind string

const (
	plainClient           clientKind = "plain"
	sentinelClient        clientKind = "sentinel"
	sentinelClusterClient clientKind = "sentinel-cluster"
	clusterClient         clientKind = "cluster"
	universalClient       clientKind = "universal" // with a MasterName
)

type setting string

const (
	defaults        setting = "defaults"
	withTLS         setting = "tls"
	withDB          setting = "db"
	observingHook   setting = "observing-hook"
	prefixingHook   setting = "prefixing-hook"
	withLimiter     setting = "limiter"
	slowCredentials setting = "slow-credentials"
	poolOfTwo       setting = "pool-of-2"
	readOnly        setting = "read-only"
)

// combination is one cell of the matrix.
type combination struct {
	kind     clientKind
	wrapped  bool
	setting  setting
	distance time.Duration
}

func (c combination) String() string {
	kind := string(c.kind)
	if c.wrapped {
		kind = "wrapped-" + kind
	}
	return fmt.Sprintf("%s/%s/%v", kind, c.setting, c.distance)
}

// exists reports whether go-redis has the setting for the kind of client.
func (c combination) exists() bool {
	switch c.setting {
	case withDB:
		return c.kind != clusterClient
	case withLimiter:
		return c.kind == plainClient || c.kind == clusterClient
	case readOnly:
		return c.kind != plainClient
	}
	return true
}

func (c combination) isClusterClient() bool {
	return c.kind == clusterClient || c.kind == sentinelClusterClient
}

// combinations returns the whole matrix, or a part that has every pair of client and setting.
func combinations() (all []combination) {
	kinds := []clientKind{plainClient, sentinelClient, sentinelClusterClient, clusterClient, universalClient}
	settings := []setting{defaults, withTLS, withDB, observingHook, prefixingHook, withLimiter, slowCredentials, poolOfTwo, readOnly}
	distances := []time.Duration{0, 80 * time.Millisecond, 300 * time.Millisecond}

	for i, kind := range kinds {
		for j, setting := range settings {
			for variant := range 2 * len(distances) {
				c := combination{kind, variant%2 == 1, setting, distances[variant%len(distances)]}
				if c.exists() && (*fullMatrix || variant == (i+j)%(2*len(distances))) {
					all = append(all, c)
				}
			}
		}
	}
	return all
}

// Each combination keeps every guarantee or is refused with the reason. None reports an outage
// while the server is healthy, and all report a real one at the first call.
func TestClientMatrix(t *testing.T) {
	servers := matrixServers{
		set:     redistest.StartSentinel(t, 1, 1),
		cluster: redistest.StartCluster(t, 2, 1),
		cert:    redistest.NewCertificate(t),
	}
	// All combinations share these servers, so a busy machine must not cause a failover.
	must(t, servers.set.Sentinels()[0].Client().Do(t.Context(), "SENTINEL", "SET", redistest.MasterName, "down-after-milliseconds", 60000).Err())
	for _, node := range servers.cluster.Nodes() {
		must(t, node.Client().ConfigSet(t.Context(), "cluster-node-timeout", "60000").Err())
	}

	// They mostly wait, so more of them run at once than -parallel would allow.
	slots := make(chan struct{}, 20)
	var all sync.WaitGroup
	for _, c := range combinations() {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			t.Run(c.String(), func(t *testing.T) {
				redistest.RetryIfStarved(t, func(t testing.TB) { servers.test(t, c) })
			})
		})
	}
	all.Wait()
}

type matrixServers struct {
	set     *redistest.SentinelSet
	cluster *redistest.Cluster
	cert    *redistest.Certificate
}

func (s matrixServers) test(t testing.TB, c combination) {
	rdb, proxies := s.connect(t, c)
	if c.setting == readOnly && !c.isClusterClient() {
		testReplicaOnly(t, open(t, rdb))
		return
	}

	backend := open(t, rdb)
	store := healthyStore{t, backend}
	other := open(t, s.directClient(t, c))
	h := func() driver.Hold { return hold(t.Name()) }

	// Exclusion in both directions, and growing fencing tokens.
	first := store.mustAcquire(h())
	wantExcluded(t, errorOf(other.Acquire(t.Context(), h())))
	mustStillHold(t, store.retry(func() error { return errorOf(store.Extend(t.Context(), first)) }))
	first.Fence += time.Minute.Microseconds() // as after hand-offs, so the clock alone is not enough
	must(t, store.retry(func() error { return release(store, first) }))

	second := acquire(t, other, h())
	wantExcluded(t, store.retry(func() error { return errorOf(store.Acquire(t.Context(), h())) }))
	must(t, release(other, second))
	third := store.mustAcquire(h())
	wantHigherFence(t, second.Fence, first.Fence)
	wantHigherFence(t, third.Fence, second.Fence)
	must(t, store.retry(func() error { return release(store, third) }))

	s.testReplicas(t, c, store)

	// Silent sentinels are an outage only once the master's address is known. Calls start its lookup,
	// which runs in the background and can time out several times at a distance.
	eventually(t, "the master's address", func() bool {
		if !backend.Router().LacksSentinelMaster() {
			return true
		}
		forbidOutage(t, release(store, h()))
		return false
	})
	testOutage(t, c, backend, proxies)
}

// testReplicaOnly expects errors that name the setting. The first calls to a distant server may run
// out of time before they have a reply.
func testReplicaOnly(t testing.TB, store driver.Backend) {
	eventually(t, "an error that names the setting", func() bool {
		_, err := store.Acquire(t.Context(), hold(t.Name()))
		forbidOutage(t, err)
		if !errors.Is(err, driver.ErrInconclusive) {
			t.Fatalf("got %v, want a failure that is no outage", err)
		}
		return strings.Contains(err.Error(), hintReplica)
	})
}

func (s matrixServers) testReplicas(t testing.TB, c combination, store healthyStore) {
	h := hold(t.Name() + "/replicated")
	h.Replicas, h.ReplicaTimeout = 1, 200*time.Millisecond
	if c.setting == prefixingHook && c.isClusterClient() {
		_, err := store.Acquire(t.Context(), h)
		want(t, err, driver.ErrInvalidOption)
		wantText(t, err, "hook that rewrites keys")
		return
	}
	store.mustAcquire(h)

	key, replicas := h.Key.Name, s.set.Nodes()[1:]
	if c.setting == prefixingHook {
		key = "tenant:" + key
	}
	if c.kind == clusterClient {
		replicas = s.cluster.Nodes()[2:]
	}
	for _, replica := range replicas {
		rdb := redis.NewClient(&redis.Options{Addr: replica.Addr(), DB: c.db()})
		defer rdb.Close()
		if len(rdb.Keys(t.Context(), key).Val()) == 1 {
			return
		}
	}
	redistest.Strict(t).Error("no replica has the lock")
}

// testOutage silences every connection, and then refuses them.
func testOutage(t testing.TB, c combination, store driver.Backend, proxies []*redistest.Proxy) {
	for _, proxy := range proxies {
		proxy.Cut()
	}
	if _, err := store.Acquire(t.Context(), hold(t.Name())); !driver.IsOutage(err) {
		t.Errorf("silent server: got %v, want an outage", err)
	}

	for _, proxy := range proxies {
		proxy.Refuse()
	}
	locks, err := core.New(fallback.Wrap(store, fallback.WithLogger(discardLogger)), core.WithLogger(discardLogger))
	must(t, err)
	defer func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		locks.Close(ctx)
	}()
	lease, err := locks.Acquire(t.Context(), t.Name(), core.WithWait(15*time.Second))
	must(t, err)
	if !lease.Degraded() {
		t.Error("the fallback has not engaged")
	}
}

func (c combination) db() int {
	if c.setting == withDB {
		return 3
	}
	return 0
}

// directClient returns the client of another process, which is next to the servers.
func (s matrixServers) directClient(t testing.TB, c combination) (rdb redis.UniversalClient) {
	switch c.kind {
	case clusterClient:
		rdb = s.cluster.Client()
	case sentinelClusterClient: // it keeps a fence counter for each slot, unlike a plain client
		rdb = redis.NewClusterClient(&redis.ClusterOptions{
			ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
				return allSlotsAt(s.set.Nodes()[0].Addr()), nil
			},
			OnConnect: func(ctx context.Context, conn *redis.Conn) error { return conn.Select(ctx, c.db()).Err() },
		})
		t.Cleanup(func() { rdb.Close() })
	default:
		rdb = s.set.Nodes()[0].NewClient(func(o *redis.Options) { o.DB = c.db() })
	}
	if c.setting == prefixingHook {
		rdb.AddHook(prefixHook{prefix: "tenant:"})
	}
	return rdb
}

// connect returns the client of a combination, and the proxies through which it reaches the servers.
func (s matrixServers) connect(t testing.TB, c combination) (rdb redis.UniversalClient, proxies []*redistest.Proxy) {
	o := &redis.UniversalOptions{DB: c.db(), ReadOnly: c.setting == readOnly}
	servers := append([]*redistest.Server{s.set.Sentinels()[0]}, s.set.Nodes()...)
	switch c.kind {
	case plainClient:
		servers = s.set.Nodes()[:1]
		o.Addrs = []string{servers[0].Addr()}
	case clusterClient:
		servers, o.Addrs = s.cluster.Nodes(), s.cluster.Addrs()
	default:
		o.MasterName, o.Addrs = redistest.MasterName, []string{servers[0].Addr()}
	}

	proxyAddr := map[string]string{} // by the server's port
	for _, server := range servers {
		var proxy *redistest.Proxy
		if c.setting == withTLS {
			proxy = server.TLSProxy(t, s.cert).Proxy(t)
		} else {
			proxy = server.Proxy(t)
		}
		proxy.Latency(c.distance)
		proxyAddr[strconv.Itoa(server.Port())], proxies = proxy.Addr(), append(proxies, proxy)
	}
	o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
		// A closed FailoverClusterClient keeps dialing, and by then the port may be another test's.
		if err := t.Context().Err(); err != nil {
			return nil, err
		}
		_, port, _ := net.SplitHostPort(addr)
		if c.setting == withTLS {
			return (&tls.Dialer{Config: s.cert.Config()}).DialContext(ctx, network, proxyAddr[port])
		}
		return new(net.Dialer).DialContext(ctx, network, proxyAddr[port])
	}

	switch c.setting {
	case withTLS:
		o.TLSConfig = s.cert.Config()
	case poolOfTwo:
		o.PoolSize = 2
	case slowCredentials:
		o.CredentialsProvider = func() (string, string) {
			time.Sleep(time.Second - 3*c.distance) // a plain command still works within 2 s
			return "", ""
		}
	}

	rdb = newMatrixClient(c, o)
	inner := rdb
	t.Cleanup(func() { inner.Close() })
	switch c.setting {
	case observingHook:
		rdb.AddHook(&printingHook{})
	case prefixingHook:
		rdb.AddHook(prefixHook{prefix: "tenant:"})
	}
	if c.wrapped {
		rdb = wrappedClient{rdb}
	}
	return rdb, proxies
}

func newMatrixClient(c combination, o *redis.UniversalOptions) redis.UniversalClient {
	newClient := func(o *redis.Options) *redis.Client {
		if c.setting == withLimiter {
			o.Limiter = limiter{}
		}
		return redis.NewClient(o)
	}
	switch c.kind {
	case plainClient:
		return newClient(o.Simple())
	case sentinelClient:
		return redis.NewFailoverClient(o.Failover())
	case sentinelClusterClient:
		return redis.NewFailoverClusterClient(o.Failover())
	case clusterClient:
		options := o.Cluster()
		options.NewClient = newClient
		return redis.NewClusterClient(options)
	}
	return redis.NewUniversalClient(o)
}

// healthyStore is a store whose servers are healthy.
type healthyStore struct {
	t testing.TB
	driver.Backend
}

func (s healthyStore) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	grant, err := s.Backend.Acquire(ctx, h)
	forbidOutage(s.t, err)
	return grant, err
}

// retry repeats call while it is inconclusive. Finding a distant master and connecting to it takes
// more than the 2 s of one call.
func (s healthyStore) retry(call func() error) (err error) {
	s.t.Helper()
	for range 10 {
		err = call()
		forbidOutage(s.t, err)
		if !errors.Is(err, driver.ErrInconclusive) {
			break
		}
	}
	return err
}

func (s healthyStore) mustAcquire(h driver.Hold) driver.Hold {
	s.t.Helper()
	var grant driver.Grant
	must(s.t, s.retry(func() (err error) {
		grant, err = s.Acquire(s.t.Context(), h)
		return err
	}))
	h.Fence = grant.Fence
	return h
}
