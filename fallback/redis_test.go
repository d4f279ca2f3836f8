package fallback_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/sony/gobreaker/v2"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

func TestRedis_HangsAndKeepsData(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	var reported degradations
	locks := newEngine(t, fallback.Wrap(core.Redis(server.Client()), reported.option()))
	elsewhere := newEngine(t, core.Redis(server.Client()))
	var leases []*core.Lease
	for i := range 50 {
		leases = append(leases, acquire(t, locks, fmt.Sprint("order:", i), core.WithTTL(time.Duration(7+i%20)*time.Second)))
	}
	server.Pause()
	start := time.Now()
	lease := acquire(t, locks, "order:50", waitLong)
	t.Logf("served after %v", time.Since(start))
	if !lease.Degraded() {
		t.Error("not degraded")
	}
	leases = append(leases, lease)
	time.Sleep(time.Until(start.Add(8 * time.Second)))
	server.Resume()
	awaitState(t, locks, "closed")
	for range 10 { // the rollbacks of failed calls are still being repeated
		for _, lease := range leases {
			awaitBusy(t, elsewhere, lease.Key())
			if cause := context.Cause(lease.Context()); cause != nil {
				t.Fatalf("the lease on %s ended with %v, want it to be held", lease.Key(), cause)
			}
		}
		time.Sleep(300 * time.Millisecond)
	}
	if n := reported.count(fallback.TakenElsewhere); n > 0 {
		t.Errorf("%d keys were reported as taken elsewhere", n)
	}
	for _, lease := range leases {
		release(t, lease)
	}
}

func TestRedis_RestartsEmpty(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	b := fallback.Wrap(core.Redis(server.Client()))
	one, two := newEngine(t, b), newEngine(t, b)
	elsewhere := newEngine(t, core.Redis(server.Client()))
	before := acquire(t, one, "before")
	server.Kill()
	during := acquire(t, one, "during", waitLong)
	if !during.Degraded() {
		t.Error("not degraded")
	}
	if err := acquire(t, one, "paid").ReleaseAfter(t.Context(), time.Minute); err != nil {
		t.Error(err)
	}
	awaitState(t, one, "open")
	server.RestartEmpty()
	awaitState(t, one, "closed")
	for _, key := range []string{"before", "during", "paid"} {
		for i, locks := range []*core.Locks{two, elsewhere} {
			if _, err := locks.Acquire(t.Context(), key); !errors.Is(err, core.ErrNotAcquired) {
				t.Errorf("%s is held, and engine %d gets %v", key, i, err)
			}
		}
	}
	release(t, before)
	release(t, during)
	release(t, acquire(t, elsewhere, "during"))
}

// A client with go-redis' defaults dials five times before each call fails.
func TestRedis_RefusesConnectionsOfDefaultClient(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(t testing.TB) (core.Backend, []*redistest.Server){
		"one server": func(t testing.TB) (core.Backend, []*redistest.Server) {
			server := redistest.Start(t)
			return core.Redis(server.Client()), []*redistest.Server{server}
		},
		"no earlier call": func(t testing.TB) (core.Backend, []*redistest.Server) {
			server := redistest.Start(t)
			server.Kill()
			return core.Redis(server.Client()), nil
		},
		"Sentinel": func(t testing.TB) (core.Backend, []*redistest.Server) {
			set := redistest.StartSentinel(t, 0, 1)
			return core.Redis(set.Client()), set.Nodes()
		},
		"Cluster": func(t testing.TB) (core.Backend, []*redistest.Server) {
			cluster := redistest.StartCluster(t, 2, 0)
			return core.Redis(cluster.Client()), []*redistest.Server{cluster.MasterFor("k")}
		},
		"RedLock": func(t testing.TB) (core.Backend, []*redistest.Server) {
			servers := redistest.StartN(t, 3)
			return core.RedLock([]redis.UniversalClient{servers[0].Client(), servers[1].Client(), servers[2].Client()}), servers[:2]
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			redistest.RetryIfStarved(t, func(t testing.TB) {
				backend, servers := start(t)
				locks := newEngine(t, fallback.Wrap(backend))
				if len(servers) > 0 {
					release(t, acquire(t, locks, "k", waitLong))
				}
				for _, s := range servers {
					s.Kill()
				}

				began := time.Now()
				lease, err := locks.Acquire(t.Context(), "k")
				t.Logf("returned after %v", time.Since(began))
				if !lease.Degraded() {
					t.Errorf("the first caller has no local lock: %v", err)
				}
				release(t, lease)
			})
		})
	}
}

func TestRedis_OutOfMemory(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	rdb := server.Client()
	locks := newEngine(t, fallback.Wrap(core.Redis(rdb)))
	elsewhere := newEngine(t, core.Redis(server.Client()))
	lease := acquire(t, locks, "k")
	config := func(maxmemory string) {
		t.Helper()
		if err := rdb.ConfigSet(t.Context(), "maxmemory", maxmemory).Err(); err != nil {
			t.Fatal(err)
		}
	}
	defer release(t, acquire(t, elsewhere, "busy"))
	config("1")
	var callers sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	callers.Go(func() { // a full server still refuses held keys
		for ctx.Err() == nil {
			if lease, err := locks.Acquire(ctx, "busy"); err == nil { // granted locally
				release(t, lease)
			}
			time.Sleep(10 * time.Millisecond)
		}
	})
	other := acquire(t, locks, "other", waitLong)
	cancel()
	callers.Wait()
	if !other.Degraded() {
		t.Error("not degraded")
	}
	release(t, lease)
	testwait.Until(t, "the released key is free", func() bool { // Release waits only briefly while the breaker is open
		info, err := elsewhere.Inspect(t.Context(), "k")
		return err == nil && !info.Held
	})
	awaitState(t, locks, "open")
	config("0")
	awaitState(t, locks, "closed")
	if _, err := elsewhere.Acquire(t.Context(), "other"); !errors.Is(err, core.ErrNotAcquired) {
		t.Errorf("another process gets %v", err)
	}
	release(t, other)
}

func TestRedis_WithoutReplica(t *testing.T) {
	t.Parallel()
	locks := newEngine(t, fallback.Wrap(core.Redis(redistest.Start(t).Client()), openAtOnce))
	for range 2 {
		if _, err := locks.Acquire(t.Context(), "a", core.WithReplicas(1, 150*time.Millisecond)); !errors.Is(err, core.ErrUnavailable) {
			t.Fatal(err)
		}
		lease := acquire(t, locks, "b")
		if lease.Degraded() {
			t.Fatal("the others are degraded")
		}
		release(t, lease)
	}
}

func TestRedis_SlotMigration(t *testing.T) {
	t.Parallel()
	cluster := redistest.StartCluster(t, 3, 0)
	var reported degradations
	b := fallback.Wrap(core.Redis(cluster.Client()), reported.option(), openAtOnce)
	engines := []*core.Locks{newEngine(t, b), newEngine(t, b)}
	elsewhere := newEngine(t, core.Redis(cluster.Client()))
	held := acquire(t, elsewhere, "order:0")
	move := cluster.StartMigration("order:0")
	for _, next := range []func(){move.MoveKeys, move.Finish, func() {}} {
		var callers sync.WaitGroup
		for i, opt := range []core.Option{core.WithWait(0), core.WithFair()} { // plain commands, and a script
			callers.Go(func() {
				if _, err := engines[i].Acquire(t.Context(), "order:0", opt); err == nil {
					t.Errorf("a second holder; breakers %v", engines[i].Breakers())
				}
			})
			for key := 1; key < 5; key++ { // in other slots
				release(t, acquire(t, engines[i], fmt.Sprint("order:", key), opt))
			}
		}
		callers.Wait()
		next()
	}
	release(t, held)
	if state := b.(*fallback.Backend).State(); state != gobreaker.StateClosed {
		t.Errorf("the breaker is %v", state)
	}
	if n := reported.count(fallback.Granted); n > 0 {
		t.Errorf("%d leases were granted locally", n)
	}
}

// Depending on its settings, a Cluster client gives up on a migrating slot with ASK, TRYAGAIN or a
// timeout. None of these may open the breaker.
func TestRedis_SlotMigrationWithAnyClient(t *testing.T) {
	t.Parallel()
	cluster := redistest.StartCluster(t, 2, 0)
	following := func(redirects int) redis.UniversalClient {
		return cluster.NewClient(func(o *redis.ClusterOptions) { o.MaxRedirects = redirects })
	}
	engines := map[string]*core.Locks{}
	for name, rdb := range map[string]redis.UniversalClient{
		"no redirects": following(-1), "2 redirects": following(2), "3 redirects": following(3), "1000 redirects": following(1000),
		"a wrapper": struct{ redis.UniversalClient }{following(2)},
	} {
		engines[name] = newEngine(t, fallback.Wrap(core.Redis(rdb), openAtOnce))
		release(t, acquire(t, engines[name], "order:0"))
	}
	engines["its first call"] = newEngine(t, fallback.Wrap(core.Redis(following(1000)), openAtOnce))
	cluster.StartMigration("order:0").MoveKeys()
	var callers sync.WaitGroup
	for name, locks := range engines {
		callers.Go(func() {
			lease, err := locks.Acquire(t.Context(), "order:0", core.WithFair()) // plain commands may get through
			if !errors.Is(err, core.ErrUnavailable) {
				t.Errorf("with %s: degraded %v, error %v", name, lease.Degraded(), err)
			}
			release(t, lease)
		})
	}
	callers.Wait()
}

func TestRedis_ClusterMasterDies(t *testing.T) {
	t.Parallel()
	cluster := redistest.StartCluster(t, 3, 1)
	b := fallback.Wrap(core.Redis(cluster.Client()))
	locks, elsewhere := newEngine(t, b), newEngine(t, core.Redis(cluster.Client()))
	var leases []*core.Lease
	for i := range 30 {
		leases = append(leases, acquire(t, locks, fmt.Sprint("order:", i)))
	}
	master := cluster.MasterFor("order:0")
	var near []string // keys of the same master
	for i := 0; len(near) < 2; i++ {
		if key := fmt.Sprint("near:", i); cluster.MasterFor(key) == master {
			near = append(near, key)
		}
	}
	master.Kill()
	leases = append(leases, acquire(t, locks, near[0], waitLong)) // of this process or of the new master
	cluster.WaitFailover("order:0", master)
	testwait.Until(t, "the new master grants locks", func() bool {
		lease, err := locks.Acquire(t.Context(), near[1])
		release(t, lease)
		return err == nil && !lease.Degraded()
	})
	testwait.Until(t, "all breakers are closed", func() bool { return b.(*fallback.Backend).State() == gobreaker.StateClosed })
	for _, lease := range leases {
		if err := lease.Context().Err(); err != nil {
			t.Errorf("the lease on %s ended with %v, want it to be held", lease.Key(), context.Cause(lease.Context()))
		}
		awaitBusy(t, elsewhere, lease.Key())
		release(t, lease)
	}
}

func TestRedLock_MajorityFails(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*redistest.Server){"killed": (*redistest.Server).Kill, "hung": (*redistest.Server).Pause} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := redistest.StartN(t, 3)
			locks := newEngine(t, fallback.Wrap(core.RedLock([]redis.UniversalClient{servers[0].Client(), servers[1].Client(), servers[2].Client()})))
			release(t, acquire(t, locks, "before", waitLong))

			fail(servers[0])
			fail(servers[1])
			start := time.Now()
			lease := acquire(t, locks, "k", waitLong)
			t.Logf("served after %v", time.Since(start))
			if !lease.Degraded() {
				t.Error("not degraded")
			}
			release(t, lease)
		})
	}
}
