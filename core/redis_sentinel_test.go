package core_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// awaitReplicas waits until that many replicas have all of the master's writes so far. WAIT covers only
// what precedes the last write of its own connection, so it writes first.
func awaitReplicas(t testing.TB, master *redistest.Server, replicas int) {
	t.Helper()
	conn := master.Client().Conn()
	defer conn.Close()
	eventually(t, 10*time.Second, "the replicas to catch up", func() bool {
		must(t, conn.Incr(t.Context(), "probe").Err())
		n, err := conn.Wait(t.Context(), replicas, 100*time.Millisecond).Result()
		return err == nil && n == int64(replicas)
	})
}

// A failover loses the lock. Its holder is notified, and the next one gets a higher token.
func TestSentinel_FailoverLosesLock(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		ctx := context.Background()
		set := redistest.StartSentinel(t, 2, 3)
		holder, other := newLocks(t, core.Redis(set.Client())), newLocks(t, core.Redis(set.Client()))
		release(t, acquire(t, other, "warm"))

		// Cut off the replicas.
		master := set.Nodes()[0].Client()
		must(t, master.Do(ctx, "ACL", "SETUSER", "default", "-psync", "-sync").Err())
		must(t, master.Do(ctx, "CLIENT", "KILL", "TYPE", "replica").Err())
		for _, replica := range set.Nodes()[1:] {
			rdb := replica.Client()
			eventually(t, 10*time.Second, "a replica that is cut off", func() bool {
				return strings.Contains(rdb.Info(ctx, "replication").Val(), "master_link_status:down")
			})
		}
		lease := acquire(t, holder, "k", core.WithTTL(20*time.Second))
		set.Nodes()[0].Kill()
		set.WaitFailover(t)

		var next *core.Lease
		eventually(t, 10*time.Second, "a lease from the new master", func() bool {
			var err error
			next, err = other.Acquire(ctx, "k", core.WithTTL(20*time.Second))
			if err != nil && !errors.Is(err, core.ErrUnavailable) {
				t.Fatalf("Acquire on the new master returned %v, want a lease or ErrUnavailable", err)
			}
			return err == nil
		})
		if next.Fence() <= lease.Fence() {
			redistest.Strict(t).Errorf("the fence on the new master is %d, want more than the previous %d", next.Fence(), lease.Fence())
		}
		select {
		case <-lease.Context().Done():
		case <-time.After(10 * time.Second):
			t.Fatal("the holder was not notified")
		}
		wantErr(t, context.Cause(lease.Context()), core.ErrLost)
		wantErr(t, lease.Release(ctx), core.ErrLost)
		release(t, next)
	})
}

// A replicated lock survives its master: the holder notices nothing, others stay excluded, and
// waiters move to the new master.
func TestSentinel_FailoverKeepsReplicatedLock(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		ctx := context.Background()
		set := redistest.StartSentinel(t, 2, 3)
		holder, other := newLocks(t, core.Redis(set.Client())), newLocks(t, core.Redis(set.Client()))
		lease := acquire(t, holder, "k", core.WithTTL(20*time.Second), core.WithReplicas(2, time.Second))
		set.Nodes()[0].Kill()
		set.WaitFailover(t)
		eventually(t, 10*time.Second, "a reply from the new master", func() bool {
			_, err := other.Acquire(ctx, "k")
			if err == nil {
				redistest.Strict(t).Error("two holders")
				t.FailNow()
			}
			return errors.Is(err, core.ErrNotAcquired)
		})
		if err := lease.Extend(ctx, 20*time.Second); err != nil {
			t.Fatalf("extend after the failover: %v", err)
		}
		got := make(chan error, 1)
		go func() {
			next, err := other.Acquire(ctx, "k", core.WithWait(20*time.Second))
			if err == nil {
				if next.Fence() <= lease.Fence() {
					redistest.Strict(t).Errorf("the fence on the new master is %d, want more than the previous %d", next.Fence(), lease.Fence())
				}
				err = next.Release(ctx)
			}
			got <- err
		}()
		eventually(t, 10*time.Second, "a waiter at the new master", func() bool {
			info, err := holder.Inspect(ctx, "k")
			return err == nil && info.Waiters == 1
		})
		began := time.Now()
		release(t, lease)
		if err := <-got; err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took > 900*time.Millisecond {
			t.Errorf("the waiter was woken after %v only", took)
		}
	})
}

// An acquisition that too few replicas acknowledge in time fails and is rolled back.
func TestWithReplicas_TooFew(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		ctx := context.Background()
		servers := redistest.StartN(t, 3, redistest.WithArgs("--repl-diskless-sync-delay", "0"))
		master := servers[0].Client()
		for _, s := range servers[1:] {
			must(t, s.Client().Do(ctx, "REPLICAOF", "127.0.0.1", servers[0].Port()).Err())
		}

		awaitReplicas(t, servers[0], 2) // a new replica gets no writes for up to a second

		locks := newLocks(t, core.Redis(servers[0].Client()))
		release(t, acquire(t, locks, "k", core.WithReplicas(2, time.Second)))
		servers[1].Pause()
		release(t, acquire(t, locks, "k", core.WithReplicas(1, time.Second)))
		_, err := locks.Acquire(ctx, "k", core.WithReplicas(2, 300*time.Millisecond))
		if !errors.Is(err, core.ErrUnavailable) || !strings.Contains(err.Error(), "1 of 2 replicas") {
			t.Errorf("%v, want that 1 of 2 replicas have it", err)
		}
		eventually(t, 10*time.Second, "the rollback", func() bool { return master.Exists(ctx, "k").Val() == 0 })
	})
}

func TestWithReplicas_OutOfRange(t *testing.T) {
	for _, o := range []core.Option{core.WithReplicas(-1, time.Second), core.WithReplicas(65, time.Second), core.WithReplicas(1, 0),
		core.WithReplicas(1, 2*time.Second)} {
		if _, err := core.New(core.Local(), o); !errors.Is(err, core.ErrInvalidOption) {
			t.Errorf("%v, want ErrInvalidOption", err)
		}
	}
	locks := newLocks(t, core.Local(), core.WithReplicas(0, 0))
	if _, err := locks.Acquire(context.Background(), "k", core.WithReplicas(1, time.Second)); !errors.Is(err, core.ErrInvalidOption) {
		t.Errorf("local: %v, want ErrInvalidOption", err)
	}
	release(t, acquire(t, locks, "k"))
}

// A wrapped client also obeys the caller's deadline.
func TestRedis_WrappedClient(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		s := redistest.Start(t)
		type wrapper struct{ redis.UniversalClient }
		locks := newLocks(t, core.Redis(wrapper{s.NewClient(func(o *redis.Options) { o.ReadTimeout = 3 * time.Second })}))
		lease := acquire(t, locks, "k")
		release(t, lease)
		s.Pause()
		defer s.Resume()
		ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
		defer cancel()
		began := time.Now()
		if _, err := locks.Acquire(ctx, "k"); err == nil {
			redistest.Strict(t).Error("acquired from a server that is paused")
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("the caller's deadline of 100 ms was obeyed after %v", took)
		}
	})
}

// A Cluster client of a Sentinel set excludes a failover client, and follows a failover.
func TestSentinel_ClusterClient(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	set := redistest.StartSentinel(t, 1, 3)
	// This is redis.NewFailoverClusterClient without the goroutine that its Close leaks.
	var master atomic.Value
	master.Store(set.Master().Addr())
	rdb := redis.NewClusterClient(&redis.ClusterOptions{ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
		return []redis.ClusterSlot{{Start: 0, End: 16383, Nodes: []redis.ClusterNode{{Addr: master.Load().(string)}}}}, nil
	}})
	t.Cleanup(func() { rdb.Close() })
	one, two := newLocks(t, core.Redis(rdb)), newLocks(t, core.Redis(set.Client()))
	last := int64(0)
	for i := range 20 {
		lease := acquire(t, []*core.Locks{one, two}[i%2], "k")
		if _, err := []*core.Locks{two, one}[i%2].Acquire(ctx, "k"); !errors.Is(err, core.ErrNotAcquired) {
			t.Fatalf("a second holder: %v", err)
		}
		if lease.Fence() <= last {
			t.Errorf("the fence is %d, want more than the previous %d", lease.Fence(), last)
		}
		last = lease.Fence()
		release(t, lease)
	}

	// Redis 6.0 can reply before it has written to its replica, which would then keep the last lock.
	awaitReplicas(t, set.Nodes()[0], 1)
	set.Nodes()[0].Kill()
	master.Store(set.WaitFailover(t).Addr())
	eventually(t, 20*time.Second, "a lease from the new master", func() bool {
		lease, err := one.Acquire(ctx, "k")
		if err != nil {
			return false
		}
		if lease.Fence() <= last {
			t.Errorf("the fence is %d, want more than the previous %d", lease.Fence(), last)
		}
		return lease.Release(ctx) == nil
	})
}
