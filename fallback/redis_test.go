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
	lease := acquire(t, locks, "order:50", core.WithWait(10*time.Second))
	t.Logf("served after %v", time.Since(start))
	if !lease.Degraded() {
		t.Error("not degraded")
	}
	leases = append(leases, lease)
	time.Sleep(time.Until(start.Add(8 * time.Second)))
	server.Resume()
	wantState(t, locks, "", "closed")
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		for i, lease := range leases {
			if _, err := elsewhere.Acquire(t.Context(), fmt.Sprint("order:", i)); !errors.Is(err, core.ErrNotAcquired) {
				t.Fatalf("order %d is held, and another process gets %v", i, err)
			}
			if err := lease.Context().Err(); err != nil {
				t.Fatalf("order %d: %v", i, context.Cause(lease.Context()))
			}
		}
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
	during := acquire(t, one, "during", core.WithWait(5*time.Second))
	if !during.Degraded() {
		t.Error("not degraded")
	}
	if err := acquire(t, one, "paid").ReleaseAfter(t.Context(), time.Minute); err != nil {
		t.Error(err)
	}
	wantState(t, one, "", "open")
	server.RestartEmpty()
	wantState(t, one, "", "closed")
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
	other := acquire(t, locks, "other")
	cancel()
	callers.Wait()
	if !other.Degraded() {
		t.Error("not degraded")
	}
	release(t, lease)
	for end := time.Now().Add(10 * time.Second); ; time.Sleep(5 * time.Millisecond) { // Release waits only briefly while the breaker is open
		if info, err := elsewhere.Inspect(t.Context(), "k"); err == nil && !info.Held {
			break
		} else if time.Now().After(end) {
			t.Fatalf("the key of a lease that was released: %+v, %v", info, err)
		}
	}
	wantState(t, locks, "", "open")
	config("0")
	wantState(t, locks, "", "closed")
	if _, err := elsewhere.Acquire(t.Context(), "other"); !errors.Is(err, core.ErrNotAcquired) {
		t.Errorf("another process gets %v", err)
	}
	release(t, other)
}

func TestRedis_WithoutReplica(t *testing.T) {
	t.Parallel()
	locks := newEngine(t, fallback.Wrap(core.Redis(redistest.Start(t).Client())))
	for range 10 {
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
	locks := newEngine(t, fallback.Wrap(core.Redis(cluster.Client()), reported.option()))
	elsewhere := newEngine(t, core.Redis(cluster.Client()))
	held := acquire(t, elsewhere, "order:0")
	move := cluster.StartMigration("order:0")
	for _, next := range []func(){move.MoveKeys, move.Finish, func() {}} {
		for end := time.Now().Add(3 * time.Second); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
			for i := range 5 {
				lease, err := locks.Acquire(t.Context(), fmt.Sprint("order:", i))
				switch {
				case err == nil:
					release(t, lease)
				case i > 0: // the others are in other slots
					t.Errorf("order %d: %v", i, err)
				}
			}
		}
		next()
	}
	release(t, held)
	if len(reported.all) > 0 {
		t.Errorf("%d leases were degraded, such as %+v", len(reported.all), reported.all[0])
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
	atOnce := fallback.WithBreaker(gobreaker.Settings{ReadyToTrip: func(gobreaker.Counts) bool { return true }})
	engines := map[string]*core.Locks{}
	for name, rdb := range map[string]redis.UniversalClient{
		"no redirects": following(-1), "2 redirects": following(2), "3 redirects": following(3), "1000 redirects": following(1000),
		"a wrapper": struct{ redis.UniversalClient }{following(2)},
	} {
		engines[name] = newEngine(t, fallback.Wrap(core.Redis(rdb), atOnce))
		release(t, acquire(t, engines[name], "order:0"))
	}
	engines["its first call"] = newEngine(t, fallback.Wrap(core.Redis(following(1000)), atOnce))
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
	leases = append(leases, acquire(t, locks, near[0], core.WithWait(10*time.Second))) // of this process or of the new master
	cluster.WaitFailover("order:0", master)
	for end := time.Now().Add(20 * time.Second); ; time.Sleep(100 * time.Millisecond) {
		lease, err := locks.Acquire(t.Context(), near[1])
		if err == nil {
			release(t, lease)
			if !lease.Degraded() {
				break
			}
		}
		if time.Now().After(end) {
			t.Fatalf("still without the new master: %v, %v", err, breakerStates(locks))
		}
	}
	time.Sleep(3 * time.Second) // a retry of the old master's breaker
	for _, lease := range leases {
		if err := lease.Context().Err(); err != nil {
			t.Errorf("%s: %v", lease.Key(), context.Cause(lease.Context()))
		}
		if _, err := elsewhere.Acquire(t.Context(), lease.Key()); !errors.Is(err, core.ErrNotAcquired) {
			t.Errorf("%s is held, and another process gets %v", lease.Key(), err)
		}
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
			release(t, acquire(t, locks, "before", core.WithWait(10*time.Second)))

			fail(servers[0])
			fail(servers[1])
			start := time.Now()
			lease := acquire(t, locks, "k", core.WithWait(20*time.Second))
			t.Logf("served after %v", time.Since(start))
			if !lease.Degraded() {
				t.Error("not degraded")
			}
			release(t, lease)
		})
	}
}
