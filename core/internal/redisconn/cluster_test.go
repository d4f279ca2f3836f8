package redisconn_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// A hung master affects only its own keys, until its replica takes over.
func TestCluster_MasterHangs(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		ctx := t.Context()
		cluster := redistest.StartCluster(t, 3, 1, redistest.WithArgs("--cluster-require-full-coverage", "no"))

		// go-redis 9.24 may ask the hung node for the slots, and then waits for the ReadTimeout.
		store := open(t, cluster.NewClient(func(o *redis.ClusterOptions) { o.ReadTimeout = time.Second }))
		first := hold("{a}")
		first.Replicas, first.ReplicaTimeout = 1, time.Second // a replica without any data is not elected
		first = healthyStore{t, store}.mustAcquire(first)
		must(t, release(store, first))
		old := cluster.MasterFor("{a}")
		var elsewhere string
		for i := 0; elsewhere == ""; i++ {
			if name := fmt.Sprint("k", i); cluster.MasterFor(name) != old {
				elsewhere = name
			}
		}
		must(t, release(store, acquire(t, store, hold(elsewhere))))
		old.Pause()
		defer old.Resume()

		var stuck sync.WaitGroup
		defer stuck.Wait()
		ended, cancel := context.WithCancel(ctx)
		defer cancel()
		for i := range 20 {
			stuck.Go(func() {
				for ; ended.Err() == nil; time.Sleep(100 * time.Millisecond) {
					_, _ = store.Acquire(ended, hold(fmt.Sprint("{a}", i)))
				}
			})
		}
		for range 50 {
			within(t, noTimeout, func() { must(t, release(store, acquire(t, store, hold(elsewhere)))) })
			time.Sleep(10 * time.Millisecond)
		}
		cluster.WaitFailover("{a}", old)
		eventually(t, "a lock from the new master", func() bool {
			h := hold("{a}")
			grant, err := store.Acquire(ctx, h)
			if err == nil {
				wantHigherFence(t, grant.Fence, first.Fence)
			}
			return err == nil
		})
	})
}

// An acquisition fails if too few replicas acknowledge it in time. Callers that need no replicas
// are not delayed.
func TestAcquire_TooFewReplicas(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		s := redistest.Start(t)
		store := open(t, s.Client())
		var waiting sync.WaitGroup
		for i := range 5 {
			h := hold(fmt.Sprint("k", i))
			h.Replicas, h.ReplicaTimeout = 2, 900*time.Millisecond // longer than the reply timeout
			waiting.Go(func() {
				within(t, 1500*time.Millisecond, func() {
					_, err := store.Acquire(t.Context(), h)
					want(t, err, driver.ErrInconclusive)
					wantText(t, err, "0 of 2 replicas")
				})
			})
		}
		for range 20 {
			within(t, noTimeout, func() { must(t, release(store, acquire(t, store, hold("other")))) })
		}
		waiting.Wait()
	})
}

// A plain client with the address of a Cluster node is refused as soon as a key is on another node.
func TestCluster_PlainClientIsRefused(t *testing.T) {
	t.Parallel()
	store := open(t, redistest.StartCluster(t, 2, 0).Nodes()[0].Client())
	elsewhere := 0
	for i := range 10 {
		if _, err := store.Acquire(t.Context(), hold(fmt.Sprint("k", i))); err != nil {
			want(t, err, driver.ErrInvalidOption)
			elsewhere++
		}
	}
	if elsewhere == 0 {
		t.Error("no key was elsewhere")
	}
}

// A slot that is stuck in migration grants no new lock, and that is not an outage.
func TestCluster_StuckMigration(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		cluster := redistest.StartCluster(t, 2, 0)
		store := open(t, cluster.Client())
		must(t, release(store, acquire(t, store, hold("{slot}a"))))
		cluster.StartMigration("{slot}a")
		_, err := store.Acquire(t.Context(), hold("{slot}a"))
		want(t, err, driver.ErrInconclusive)
		wantText(t, err, "TRYAGAIN")
	})
}

// A process that was idle during a failover switches to the new master after one refused dial. By
// default each takes go-redis 400 ms, so five would exceed the time of a call.
func TestCluster_DeadMasterIsDialedOnce(t *testing.T) {
	t.Parallel()
	servers := redistest.StartN(t, 2)
	servers[0].Kill()
	dead, promoted := servers[0].Addr(), servers[1]
	eventually(t, "a client that dials once, as all do on a machine that is not busy", func() bool {
		var dials atomic.Int64
		rdb := redis.NewClusterClient(&redis.ClusterOptions{
			ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
				master := dead
				if dials.Load() > 0 {
					time.Sleep(5 * time.Millisecond) // the network
					master = promoted.Addr()
				}
				return allSlotsAt(master), nil
			},
			NewClient: func(o *redis.Options) *redis.Client {
				o.DialerRetries = 1
				return redis.NewClient(o)
			},
			Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
				if strings.HasSuffix(dead, addr) { // go-redis drops a loopback host
					dials.Add(1)
				}
				return new(net.Dialer).DialContext(ctx, network, addr)
			},
		})
		defer rdb.Close()
		_, err := open(t, rdb).Acquire(t.Context(), hold(driver.NewOwner()))

		// go-redis 9.24 dials once for the pool of pipelines, and once for the main pool.
		pools := int64(1)
		if !goRedisBefore(9, 24) {
			pools = 2
		}
		return err == nil && dials.Load() == pools
	})
}
