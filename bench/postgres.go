package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/pglock"
)

// The ways in which a service of the postgres scenario is locked.
const (
	bareSQLName    = "bare statements"
	onPostgresName = "latchkit on PostgreSQL"
	onRedisName    = "latchkit on Redis"
)

const loopbackCallers = 32

// postgresLocks measures a locked gin request on PostgreSQL, beside bare statements and Redis.
func postgresLocks(b *bench) {
	addr, counted := b.startRedis()
	server := b.startPostgres(bareSchema + ";" + pglock.Schema())

	candidates := []string{bareSQLName, onPostgresName, onRedisName}
	services := map[string]*service{
		bareSQLName:    startBareSQLService(server),
		onPostgresName: startPostgresService(server),
		onRedisName:    startService(addr, onRedisName),
	}
	for _, s := range services {
		defer s.close()
	}

	var rows [][]string
	for _, c := range []struct {
		title   string
		callers int
	}{{"1 caller", 1}, {"32 callers", loopbackCallers}} {
		r := b.compare(c.title, candidates, func(name string, _ int) sample {
			s := services[name]
			s.flood(c.callers, 100*time.Millisecond, nil) // opens the connections and prepares the statements

			var redisServers []*redis.Client
			if name == onRedisName {
				redisServers = counted
			}
			readCPU := server.startCPUClock()
			measured := s.flood(c.callers, 700*time.Millisecond, redisServers)
			if name != onRedisName {
				measured.Server.CPU = readCPU()
			}
			return measured
		})
		rows = append(rows,
			r.rowWithRatios(c.title+": median latency, ms", candidates, sample.p50),
			r.rowWithRatios(c.title+": server CPU, µs", candidates, sample.serverCPU),
			r.rowWithRatios(c.title+": requests a second", candidates, sample.rate))
	}

	b.table(append(cells(server.name()), candidates...), rows...)
	b.countStatements(server)
}

func newPostgresLocks(dsn string) *core.Locks {
	locks, err := core.New(pglock.Backend("pgx", dsn))
	check(err)
	return locks
}

func startPostgresService(server *postgres) *service {
	s := &service{locks: newPostgresLocks(server.dsn)}
	s.listen(onPostgresName)
	return s
}

func startBareSQLService(server *postgres) *service {
	s := &service{db: openPool(server.dsn, loopbackCallers)}
	s.listen(bareSQLName)
	return s
}

// countStatements reports the round trips and commits of each kind of request. The services are new,
// so that the first requests prepare the statements on the only connections that are then used.
func (b *bench) countStatements(server *postgres) {
	bare, locked, other := startBareSQLService(server), startPostgresService(server), startPostgresService(server)
	defer bare.close()
	defer locked.close()
	defer other.close()

	ctx := context.Background()
	_, err := bare.db.Exec(bareAcquire, "order:held", "another instance", time.Minute.Seconds())
	check(err)
	held, err := other.locks.Acquire(ctx, "order:held", core.WithTTL(time.Minute), core.WithoutRenewal())
	check(err)
	defer func() { check(held.Release(ctx)) }()

	const requests = 200
	perRequest := func(s *service, route route, order func() string, status int) string {
		return server.count(requests, func() { checkStatus(s.post(route, order()), status) })
	}
	heldOrder, paidOrder := func() string { return "held" }, func() string { return "paid" }
	const seconds = 3
	waitOneSecond := func() {
		if _, err := locked.locks.Acquire(ctx, "order:held", core.WithWait(time.Second)); !errors.Is(err, core.ErrNotAcquired) {
			panic(fmt.Sprintf("waiting for a held key: got %v", err))
		}
	}

	b.table(cells("Round trips / commits", bareSQLName, onPostgresName),
		cells("a locked request", perRequest(bare, lockRoute, rand.Text, http.StatusCreated),
			perRequest(locked, lockRoute, rand.Text, http.StatusCreated)),
		cells("a request that gets 409", perRequest(bare, lockRoute, heldOrder, http.StatusConflict),
			perRequest(locked, lockRoute, heldOrder, http.StatusConflict)),
		cells("a replayed response", "–", perRequest(locked, replayRoute, paidOrder, http.StatusCreated)),
		cells("a second of waiting", "–", server.count(seconds, waitOneSecond)))
}

// count returns a cell with the round trips and commits of one operation, averaged over n of them
// that follow a first one.
func (p *postgres) count(n int, operation func()) string {
	operation()
	roundTrips, commits := p.roundTrips.Load(), p.commits()
	for range n {
		operation()
	}
	return fmt.Sprintf("%.1f / %.1f", float64(p.roundTrips.Load()-roundTrips)/float64(n), float64(p.commits()-commits)/float64(n))
}
