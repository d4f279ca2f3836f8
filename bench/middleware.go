package main

import (
	"context"
	"fmt"
	"time"

	"github.com/latchkit/latchkit/core"
)

// The ways in which the middleware scenario serves a request.
const (
	unlocked   = "no middleware"
	noOpLocked = "no-op locker"
	manyRoutes = "no-op locker, 1,000 routes"
	// manyRoutesUnlocked is the base of manyRoutes, because the router itself may get slower.
	manyRoutesUnlocked = "no middleware, 1,000 routes"
	locallyLocked      = "Local"
	redisLocked        = "Redis"
	coreOnly           = "Acquire and Release on Redis"
)

// middleware measures what each adapter adds to a bare handler.
func middleware(b *bench) {
	addr, counted := b.startRedis()
	onRedis := newLocks(addr)
	local, err := core.New(core.Local())
	check(err)
	noOp := core.LockerFunc(func(context.Context, string, ...core.Option) (*core.Lease, error) { return nil, nil })

	var rows [][]string
	for _, f := range frameworks {
		requests := map[string]func(){
			unlocked:      f.serve(nil, 1),
			noOpLocked:    f.serve(noOp, 1),
			locallyLocked: f.serve(local, 1),
		}
		candidates := []string{unlocked, noOpLocked, locallyLocked}
		if f.hasRouter {
			requests[manyRoutesUnlocked], requests[manyRoutes] = f.serve(nil, 1000), f.serve(noOp, 1000)
			candidates = append(candidates, manyRoutesUnlocked, manyRoutes)
		}
		r := b.compare(f.name, candidates, func(name string, _ int) sample { return repeat(50*time.Millisecond, nil, requests[name]) })

		requests[redisLocked] = f.serve(onRedis, 1)
		requests[coreOnly] = func() {
			lease, err := onRedis.Acquire(context.Background(), "order:42")
			check(err)
			check(lease.Release(context.Background()))
		}
		withRedis := b.compare(f.name+" on Redis", []string{coreOnly, redisLocked}, func(name string, _ int) sample {
			return repeat(150*time.Millisecond, counted, requests[name])
		})

		rows = append(rows, cells(f.name,
			number(r.difference(noOpLocked, unlocked, sample.micros)),
			number(r.difference(manyRoutes, manyRoutesUnlocked, sample.micros)),
			fmt.Sprintf("%.0f", r.difference(noOpLocked, unlocked, sample.allocs)),
			number(r.difference(locallyLocked, unlocked, sample.micros)),
			times(withRedis.ratio(redisLocked, coreOnly, sample.nanos))))
	}
	b.table(cells("Added to a bare handler", "no-op locker, µs", "with 1,000 routes, µs", "allocations", "`Local()`, µs", "on Redis, against the core API"), rows...)
}
