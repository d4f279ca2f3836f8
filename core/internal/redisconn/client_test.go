package redisconn_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/redisconn"
	"github.com/latchkit/latchkit/core/internal/redisstore"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// multiDB has the method by which a redis.MultiDBClient is recognized. Older versions lack the type.
type multiDB struct{ redis.UniversalClient }

func (multiDB) ActiveDatabaseID() int { return 0 }

type privateWrapper struct{ privateClient }

type privateClient interface{ redis.UniversalClient }

func TestCheck_RefusesUnsafeClients(t *testing.T) {
	ring := redis.NewRing(&redis.RingOptions{HeartbeatFrequency: time.Hour})
	defer ring.Close()

	for name, c := range map[string]struct {
		rdb    redis.UniversalClient
		reason string
	}{
		"nil":                     {nil, "nil"},
		"nil Client":              {(*redis.Client)(nil), "nil"},
		"nil ClusterClient":       {(*redis.ClusterClient)(nil), "nil"},
		"empty wrapper":           {wrappedClient{}, "nil"},
		"Ring":                    {ring, "two holders"},
		"wrapped Ring":            {&wrappedClient{wrappedClient{ring}}, "two holders"},
		"wrapped MultiDBClient":   {wrappedClient{multiDB{}}, "independent databases"},
		"Ring in a private field": {privateWrapper{ring}, "two holders"},
	} {
		t.Run(name, func(t *testing.T) {
			store := redisstore.New(c.rdb)
			for _, err := range []error{store.Check(), errorOf(store.Acquire(t.Context(), hold("k")))} {
				want(t, err, driver.ErrInvalidOption)
				wantText(t, err, c.reason)
			}
		})
	}
}

// A Sentinel client of replicas cannot lock. A hung replica is no outage, because other processes
// go on using the master.
func TestSentinel_ClientOfReplicas(t *testing.T) {
	t.Parallel()
	set := redistest.StartSentinel(t, 1, 1)
	// The sentinel must go on naming the replica while that hangs.
	must(t, set.Sentinels()[0].Client().Do(t.Context(), "SENTINEL", "SET", redistest.MasterName, "down-after-milliseconds", 60000).Err())
	store := open(t, set.NewClient(func(o *redis.FailoverOptions) { o.ReplicaOnly = true }))

	eventually(t, "an error that names the cause", func() bool {
		_, err := store.Acquire(t.Context(), hold(driver.NewOwner()))
		return errors.Is(err, driver.ErrInconclusive) && strings.Contains(err.Error(), hintReplica)
	})

	replica := set.Replicas()[0]
	replica.Pause()
	defer replica.Resume()
	_, err := store.Acquire(t.Context(), hold("k"))
	want(t, err, driver.ErrInconclusive)
	wantText(t, err, hintReplica)
}

const hintReplica = "do not set ReadOnly or ReplicaOnly"

// In go-redis 9.17 this clone crashes when it subscribes.
func TestClient_FromWithTimeout(t *testing.T) {
	t.Parallel()
	store := open(t, redistest.Start(t).Client().WithTimeout(time.Second))
	watch(t, store, driver.Key{Name: "k"})
	warm(t, store)
}

// The store relies on go-redis marshaling a value exactly once for each write. If it did so more
// often, an undisturbed call would look repeated, and a release would hide a lost lease.
func TestWriteCount_UndisturbedCall(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		server, cluster := redistest.Start(t), redistest.StartCluster(t, 1, 0)
		hookedCluster := cluster.Client()
		hookedCluster.AddHook(prefixHook{prefix: "a:"})

		for i, rdb := range []redis.UniversalClient{server.Client(), wrappedClient{server.Client()}, cluster.Client(), hookedCluster} {
			store := open(t, rdb)
			for _, h := range []driver.Hold{hold(fmt.Sprint("plain", i)), waiting(hold(fmt.Sprint("script", i)))} {
				if grant, err := store.Acquire(t.Context(), h); err != nil || grant.Repeated {
					t.Errorf("client %d: got %+v, %v, want a grant at the first attempt", i, grant, err)
				}
				must(t, release(store, h))
				want(t, release(store, h), driver.ErrGone)
			}
		}
	})
}

// Without notifications a waiter has to poll, and is told so.
func TestWatch_SubscribeIsRefused(t *testing.T) {
	t.Parallel()
	for name, rdb := range map[string]*redis.Client{
		"renamed": redistest.Start(t, redistest.WithArgs("--rename-command", "SUBSCRIBE", "")).Client(),
		"denied":  clientWithACL(t, redistest.Start(t), "user", "+@all", "-subscribe", "~*", "&*"),
	} {
		t.Run(name, func(t *testing.T) {
			store := open(t, rdb)
			h := acquire(t, store, hold("k"))
			watch(t, store, h.Key)

			var busy *driver.NotAcquiredError
			if _, err := store.Acquire(t.Context(), waiting(hold("k"))); !errors.As(err, &busy) || !busy.Silent {
				t.Errorf("got %#v, want a refusal without notifications", err)
			}
		})
	}
}

// With ReadOnly, a master that has become a replica still runs scripts on whatever data it has.
func TestCluster_ReadOnlyClientMeetsFormerMaster(t *testing.T) {
	t.Parallel()
	cluster := redistest.StartCluster(t, 1, 1)
	master, former := cluster.Nodes()[0], cluster.Nodes()[1]

	// The former master misses the lock, as it does right after a restart.
	master.SetUser("default", "-psync", "-sync")
	must(t, master.Client().ClientKillByFilter(t.Context(), "TYPE", "replica").Err())
	h := acquire(t, open(t, cluster.Client()), hold("k"))

	// The client learns of the new master only after a script has looked for the lock on the former.
	stats := former.Client()
	wasSearched := func() bool { return calls(stats, "type") > 0 }
	store := healthyStore{t, open(t, cluster.NewClient(func(o *redis.ClusterOptions) {
		o.OnConnect = func(ctx context.Context, conn *redis.Conn) error { return conn.ReadOnly(ctx).Err() }
		o.ClusterSlots = func(context.Context) ([]redis.ClusterSlot, error) {
			if wasSearched() {
				return allSlotsAt(master.Addr()), nil
			}
			return allSlotsAt(former.Addr()), nil
		}
	}))}

	must(t, store.retry(func() error { return errorOf(store.Extend(t.Context(), h)) }))
	must(t, release(store, h))
}

func TestClient_NotChangedOrClosed(t *testing.T) {
	rdb := redistest.Start(t).NewClient(func(o *redis.Options) { o.ReadTimeout, o.MaxRetries = 7*time.Second, 5 })
	store := redisstore.New(rdb)
	must(t, release(store, acquire(t, store, hold("k"))))
	stop := store.Watch(driver.Key{Name: "k"}, func(string) {})
	stop()
	must(t, store.Close())
	if o := rdb.Options(); o.ReadTimeout != 7*time.Second || o.MaxRetries != 5 || o.ContextTimeoutEnabled {
		t.Errorf("the client was changed: %+v", o)
	}
	must(t, rdb.Ping(t.Context()).Err())
}

// rotatingClient forwards to the latest of its clients. The embedded one stays the first.
type rotatingClient struct {
	redis.UniversalClient
	latest atomic.Pointer[redis.UniversalClient]
}

func (c *rotatingClient) Process(ctx context.Context, cmd redis.Cmder) error {
	return (*c.latest.Load()).Process(ctx, cmd)
}

func (c *rotatingClient) Pipeline() redis.Pipeliner { return (*c.latest.Load()).Pipeline() }

func (c *rotatingClient) Subscribe(ctx context.Context, channels ...string) *redis.PubSub {
	return (*c.latest.Load()).Subscribe(ctx, channels...)
}

// A wrapper replaces its client and closes the old one, for example when its credentials expire.
func TestClient_ReplacedInsideWrapper(t *testing.T) {
	t.Parallel()
	server, cluster := redistest.Start(t), redistest.StartCluster(t, 2, 0)
	clients := map[string]func() redis.UniversalClient{
		"server":  func() redis.UniversalClient { return server.Client() },
		"Cluster": func() redis.UniversalClient { return cluster.Client() },
	}
	wrappers := map[string]func(first redis.UniversalClient) (redis.UniversalClient, func(redis.UniversalClient)){
		"in its field": func(first redis.UniversalClient) (redis.UniversalClient, func(redis.UniversalClient)) {
			w := &wrappedClient{first}
			return w, func(next redis.UniversalClient) { w.UniversalClient = next }
		},
		"out of sight": func(first redis.UniversalClient) (redis.UniversalClient, func(redis.UniversalClient)) {
			w := &rotatingClient{UniversalClient: first}
			w.latest.Store(&first)
			return w, func(next redis.UniversalClient) { w.latest.Store(&next) }
		},
	}

	tests := timedTests{}
	for clientName, newClient := range clients {
		for wrapperName, wrap := range wrappers {
			tests[clientName+"/"+wrapperName] = func(t testing.TB) {
				current := newClient()
				rdb, set := wrap(current)
				replace := func() {
					old := current
					current = newClient()
					set(current)
					must(t, old.Close())
				}
				store, idle := open(t, rdb), open(t, rdb)
				h := acquire(t, store, hold(t.Name()))
				turns := watch(t, store, h.Key)

				replace()
				awaitTurn(t, turns, "") // its connection has ended
				mustStillHold(t, errorOf(store.Extend(t.Context(), h)))
				wantExcluded(t, errorOf(idle.Acquire(t.Context(), hold(t.Name()))))

				// A later watcher subscribes again, for the earlier one too. That need not be the very next
				// one, because go-redis may reconnect to a node that the Cluster client has not closed yet.
				waiter := waiting(hold(t.Name()))
				eventually(t, "a release wakes the earlier watcher", func() bool {
					watch(t, store, driver.Key{Name: driver.NewOwner()})
					wantExcluded(t, errorOf(idle.Acquire(t.Context(), waiter)))
					mustStillHold(t, release(store, h))
					h = acquire(t, store, hold(t.Name()))

					for len(turns) > 0 {
						if <-turns == waiter.Turn {
							return true
						}
					}
					return false
				})

				mustStillHold(t, release(store, h))
				next := acquire(t, store, hold(t.Name()))
				wantHigherFence(t, next.Fence, h.Fence)

				must(t, current.Close())
				want(t, release(store, next), driver.ErrClosed)
			}
		}
	}
	runConcurrently(t, tests)
}

// The new client of a wrapper is used like the first, so its outage is recognized.
func TestClient_ReplacedClusterReportsOutage(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		cluster := redistest.StartCluster(t, 1, 0)
		first := cluster.Client()
		rdb := &struct{ *redis.ClusterClient }{first}
		store := open(t, rdb)
		warm(t, store)

		rdb.ClusterClient = cluster.Client()
		must(t, first.Close())
		warm(t, store)

		cluster.Nodes()[0].Kill()
		eventually(t, "an outage", func() bool { return driver.IsOutage(errorOf(store.Acquire(t.Context(), hold("k")))) })
	})
}

// The race detector watches this test. go-redis 9.17 reads a client's options without a lock when
// it clones the client, and writes them when it sets up a connection.
func TestClient_FirstConcurrentCallsOnCluster(t *testing.T) {
	// A second lookup, which a busy machine would start, connects while the first one clones. That is
	// the race that core.Redis documents, and only go-redis can remove it.
	redisconn.SetLookupDelay(t, time.Hour)

	cluster := redistest.StartCluster(t, 3, 0)
	for round := range 40 { // a single round rarely shows a race
		store := open(t, cluster.Client())
		var all sync.WaitGroup
		for i := range 8 {
			all.Go(func() {
				h := healthyStore{t, store}.mustAcquire(hold(fmt.Sprint(round, ":", i)))
				watch(t, store, h.Key)
			})
		}
		all.Wait()
	}
}
