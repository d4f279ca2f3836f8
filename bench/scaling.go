package main

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// scaledOperations each do something n times with n holders, waiters or keys. They call start when
// their preparation is over.
var scaledOperations = []struct {
	title string
	run   func(locks *core.Locks, key string, n int, start func())
}{
	{"a reader, among n", func(locks *core.Locks, key string, n int, start func()) {
		start()
		releaseEach(acquireEach(locks, slices.Repeat([]string{key}, n), core.WithShared()))
	}},
	{"a permit, among n", func(locks *core.Locks, key string, n int, start func()) {
		start()
		releaseEach(acquireEach(locks, slices.Repeat([]string{key}, n), core.WithLimit(n)))
	}},
	{"a fair waiter for a lock, among n", func(locks *core.Locks, key string, n int, start func()) {
		start()
		queueAndDrain(locks, key, n, 1, core.WithFair())
	}},
	{"a fair waiter for a permit, among n", func(locks *core.Locks, key string, n int, start func()) {
		start()
		queueAndDrain(locks, key, n, 2, core.WithFair(), core.WithLimit(2))
	}},
	{"a key of `AcquireAll` of n", func(locks *core.Locks, key string, n int, start func()) {
		keys := numberedKeys(key, n)
		start()
		all, err := core.AcquireAll(context.Background(), locks, keys)
		check(err)
		check(all.Release(context.Background()))
	}},
	{"`ForceRelease` of one of n keys", func(locks *core.Locks, key string, n int, start func()) {
		keys := numberedKeys(key, n)
		acquireEach(locks, keys)
		start()
		inParallel(n, func(i int) { check(locks.ForceRelease(context.Background(), keys[i])) })
	}},
}

// scaling compares the cost of one operation among 1,000 and among 10,000 of its kind.
func scaling(b *bench) {
	const few, many = "1,000", "10,000"
	sizes := map[string]int{few: 1000, many: 10_000}
	addr, counted := b.startRedis()
	rdb := redis.NewClient(&redis.Options{Addr: addr})
	b.limitRounds(2)

	var rows [][]string
	for _, op := range scaledOperations {
		measure := func(label string, newBackend func() core.Backend, servers []*redis.Client) results {
			return b.compare(op.title+label, []string{few, many}, func(size string, _ int) sample {
				// ForceRelease would log every lease as lost.
				locks, err := core.New(newBackend(), core.WithLogger(slog.New(slog.DiscardHandler)))
				check(err)
				defer latchkitLocker{locks: locks}.close()

				var finish func(int64) sample
				op.run(locks, b.newKeyPrefix(), sizes[size], func() { finish = startSample(servers) })
				return finish(int64(sizes[size]))
			})
		}
		local := measure(" in process", core.Local, nil)
		remote := measure(" on Redis", func() core.Backend { return core.Redis(rdb) }, counted)

		growth := func(r results, get figure) string {
			return number(r.median(few, get)) + " → " + number(r.median(many, get))
		}
		rows = append(rows, cells(op.title, growth(local, sample.micros), growth(remote, sample.micros), growth(remote, sample.serverCPU)))
	}
	b.table(cells("µs for each, n = 1,000 → 10,000", "`Local()`", "Redis, wall time", "Redis, server CPU"), rows...)
}

func releaseEach(leases []*core.Lease) {
	inParallel(len(leases), func(i int) { check(leases[i].Release(context.Background())) })
}

// queueAndDrain fills key with its holders, lets n callers queue behind them, and then lets all of
// them through.
func queueAndDrain(locks *core.Locks, key string, n, holders int, opts ...core.Option) {
	opts = append(opts, core.WithWait(core.Forever))
	blockers := acquireEach(locks, slices.Repeat([]string{key}, holders), opts...)

	var waiters sync.WaitGroup
	for range n {
		waiters.Go(func() {
			lease, err := locks.Acquire(context.Background(), key, opts...)
			check(err)
			check(lease.Release(context.Background()))
		})
	}
	for localWaiters(locks) < n {
		sleepExactly(200 * time.Microsecond)
	}

	releaseEach(blockers)
	waiters.Wait()
}

// shards measures what a lock costs the servers of a Cluster with one to three masters.
func shards(b *bench) {
	const single = "single server"
	candidates := []string{single, "Cluster of 1", "Cluster of 2", "Cluster of 3"}
	lockers, loads := map[string]locker{}, map[string]load{}

	for masters, name := range candidates {
		l := load{goroutines: 256, duration: 250 * time.Millisecond, keyPrefix: "bench:"}
		if name == single {
			var addr string
			addr, l.servers = b.startRedis()
			lockers[name] = setup{addr: addr}.open(latchkitName)
		} else {
			cluster := redistest.StartCluster(b, masters, 0)
			rdb := redis.NewClusterClient(&redis.ClusterOptions{Addrs: cluster.Addrs()})
			l.servers = counterClients(cluster.Nodes()...)
			lockers[name] = newLatchkit(core.Redis(rdb), false, rdb)
		}
		defer lockers[name].close()
		l.warmUp(lockers[name])
		loads[name] = l
	}

	r := b.compare("256 goroutines", candidates, func(name string, _ int) sample { return loads[name].run(lockers[name]) })
	b.table(append(cells("Per lock, 256 goroutines"), candidates...),
		r.row("Redis CPU, µs", candidates, sample.serverCPU),
		r.row("client CPU, µs", candidates, sample.clientCPU),
		r.row("Redis commands", candidates, sample.commands))
}
