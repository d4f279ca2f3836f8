package main

import (
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// redLock measures free locks on a majority of five servers, and then with one of them paused.
func redLock(b *bench) {
	const many = 64
	nodes := redistest.StartN(b, 5)
	counted := counterClients(nodes...)
	candidates := []string{latchkitName, redsyncName}

	open := func(name string) locker {
		if name == redsyncName {
			var clients []*redis.Client
			for _, node := range nodes {
				clients = append(clients, setup{addr: node.Addr(), goroutines: many}.pooledClient())
			}
			return newRedsync(false, clients...)
		}

		var clients []redis.UniversalClient
		for _, node := range nodes {
			clients = append(clients, redis.NewClient(&redis.Options{Addr: node.Addr()}))
		}
		return newLatchkit(core.RedLock(clients), false, clients...)
	}

	var rows [][]string
	for _, goroutines := range []int{1, many} {
		title := goroutineCount(goroutines)
		r := b.compareLockers(title, candidates, open, load{goroutines: goroutines, duration: 300 * time.Millisecond, servers: counted})
		rows = append(rows, r.rowWithRatios(title, candidates, sample.micros))
	}

	const title = "1 goroutine, one node paused"
	lk, l := open(latchkitName), load{goroutines: 1, duration: 300 * time.Millisecond, keyPrefix: "bench:paused:"}
	defer lk.close()
	l.warmUp(lk)
	nodes[2].Pause()
	defer nodes[2].Resume()
	r := b.compare(title, candidates[:1], func(string, int) sample { return l.run(lk) })

	b.table(append(cells("Wall time per lock, µs"), candidates...), append(rows, r.row(title, candidates, sample.micros))...)
}
