package main

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// scalingTimeout ends the waits of a sample that has become too slow to finish.
const scalingTimeout = 15 * time.Second

// crowd is one sample of the scaling scenario: n holders, waiters or keys in a new engine.
type crowd struct {
	ctx     context.Context
	locks   *core.Locks
	key     string
	n       int
	servers []*redis.Client

	errors atomic.Int64
}

var scaledOperations = []struct {
	title string
	run   func(*crowd) sample
}{
	{"a reader, among n", func(c *crowd) sample { return c.holdTogether(core.WithShared()) }},
	{"a permit, among n", func(c *crowd) sample { return c.holdTogether(core.WithLimit(c.n)) }},
	{"a fair waiter for a lock, among n", func(c *crowd) sample { return c.queueAndDrain(1, core.WithFair()) }},
	{"a fair waiter for a permit, among n", func(c *crowd) sample { return c.queueAndDrain(2, core.WithFair(), core.WithLimit(2)) }},
	{"a key of `AcquireAll` of n", (*crowd).acquireAll},
	{"`ForceRelease` of one of n keys", (*crowd).forceReleaseEach},
}

// scaling compares the cost of one operation among 1,000 and among 10,000 of its kind, all in one
// process. A reader or a permit is one acquire and one release, and a waiter's figure includes
// queueing. Fair waiters also pay for refreshing their places in Redis. A process has at most 1,024
// of those, so the queue of 1,000 shrinks from the start, and that of 10,000 stays full almost to
// the end.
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

				ctx, cancel := context.WithTimeout(context.Background(), scalingTimeout)
				defer cancel()
				return op.run(&crowd{ctx: ctx, locks: locks, key: b.newKeyPrefix(), n: sizes[size], servers: servers})
			})
		}
		local := measure(" in process", core.Local, nil)
		remote := measure(" on Redis", func() core.Backend { return core.Redis(rdb) }, counted)

		growth := func(r results, get figure) string {
			return strings.Join(r.row("", []string{few, many}, get)[1:], " → ")
		}
		rows = append(rows, cells(op.title, growth(local, sample.micros), growth(remote, sample.micros), growth(remote, sample.serverCPU)))
	}
	b.table(cells("µs for each, n = 1,000 → 10,000", "`Local()`", "Redis, wall time", "Redis, server CPU"), rows...)
}

// measure times do, which performs n operations.
func (c *crowd) measure(do func()) sample {
	finish := startSample(c.servers)
	do()
	s := finish(int64(c.n))
	s.Errors = c.errors.Load()
	return s
}

func (c *crowd) count(err error) {
	if err != nil {
		c.errors.Add(1)
	}
}

// holdTogether takes n leases on the key, and then releases them.
func (c *crowd) holdTogether(mode core.Option) sample {
	leases := make([]*core.Lease, c.n)
	return c.measure(func() {
		inParallel(c.n, func(i int) {
			var err error
			leases[i], err = c.locks.Acquire(c.ctx, c.key, mode)
			c.count(err)
		})
		inParallel(c.n, func(i int) { c.count(leases[i].Release(c.ctx)) })
	})
}

// queueAndDrain fills the key with its holders, lets n callers queue behind them, and then lets all
// of them through.
func (c *crowd) queueAndDrain(holders int, opts ...core.Option) sample {
	opts = append(opts, core.WithWait(core.Forever))
	blockers := acquireEach(c.locks, slices.Repeat([]string{c.key}, holders), opts...)

	return c.measure(func() {
		var waiters sync.WaitGroup
		for range c.n {
			waiters.Go(func() {
				lease, err := c.locks.Acquire(c.ctx, c.key, opts...)
				c.count(errors.Join(err, lease.Release(c.ctx)))
			})
		}
		for localWaiters(c.locks)+int(c.errors.Load()) < c.n {
			sleepExactly(200 * time.Microsecond)
		}

		for _, lease := range blockers {
			c.count(lease.Release(c.ctx))
		}
		waiters.Wait()
	})
}

func (c *crowd) acquireAll() sample {
	keys := numberedKeys(c.key, c.n)
	return c.measure(func() {
		all, err := core.AcquireAll(c.ctx, c.locks, keys)
		c.count(errors.Join(err, all.Release(c.ctx)))
	})
}

func (c *crowd) forceReleaseEach() sample {
	keys := numberedKeys(c.key, c.n)
	acquireEach(c.locks, keys)
	return c.measure(func() {
		inParallel(c.n, func(i int) { c.count(c.locks.ForceRelease(c.ctx, keys[i])) })
	})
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
