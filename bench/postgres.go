package main

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/pglock"
)

// The ways in which a service of the postgres scenario is locked.
const (
	bareSQLName    = "bare statements"
	onPostgresName = "latchkit on PostgreSQL"
	onRedisName    = "latchkit on Redis"
)

// The lock that a service would write for itself: no renewal, fencing token or stored result.
const (
	bareSchema  = `CREATE TABLE bare_locks (key text COLLATE "C" PRIMARY KEY, owner text NOT NULL, expires timestamptz NOT NULL)`
	bareAcquire = `INSERT INTO bare_locks VALUES ($1, $2, now() + $3 * interval '1 second')
		ON CONFLICT (key) DO UPDATE SET owner = excluded.owner, expires = excluded.expires WHERE bare_locks.expires < now()`
	bareRelease = `DELETE FROM bare_locks WHERE key = $1 AND owner = $2`
)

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
	}{{"1 caller", 1}, {"32 callers", maxCallers}} {
		r := b.compare(c.title, candidates, func(name string, _ int) sample {
			s := services[name]
			s.flood(c.callers, 100*time.Millisecond) // opens the connections and prepares the statements

			readCPU, finish := server.startCPUClock(), startSample(nil)
			if name == onRedisName {
				finish = startSample(counted)
			}
			ops, latency := s.flood(c.callers, 700*time.Millisecond)
			measured := finish(ops)
			measured.Latency = latency
			if name != onRedisName {
				measured.Server.CPU = readCPU()
			}
			return measured
		})
		rows = append(rows,
			r.rowWithRatios(c.title+": median latency, ms", candidates, sample.p50),
			r.rowWithRatios(c.title+": server CPU, µs", candidates, sample.serverCPU),
			r.rowWithRatios(c.title+": requests a second", candidates, func(s sample) float64 { return 1e9 / s.nanos() }))
	}

	b.table(append(cells(server.name()), candidates...), rows...)
	b.countStatements(server)
}

func startPostgresService(server *postgres) *service {
	locks, err := core.New(pglock.Backend("pgx", server.dsn))
	check(err)

	s := &service{locks: locks}
	s.listen(onPostgresName)
	return s
}

func startBareSQLService(server *postgres) *service {
	db, err := sql.Open("pgx", server.dsn)
	check(err)
	db.SetMaxIdleConns(maxCallers)

	s := &service{db: db}
	s.listen(bareSQLName)
	return s
}

func bareSQLMiddleware(db *sql.DB) gin.HandlerFunc {
	return func(c *gin.Context) {
		ctx, key, owner := c.Request.Context(), "order:"+c.Param("order"), rand.Text()
		result, err := db.ExecContext(ctx, bareAcquire, key, owner, lockTTL.Seconds())
		check(err)
		granted, err := result.RowsAffected()
		check(err)
		if granted == 0 {
			c.AbortWithStatus(http.StatusConflict)
			return
		}

		defer func() {
			_, err := db.ExecContext(context.WithoutCancel(ctx), bareRelease, key, owner)
			check(err)
		}()
		c.Next()
	}
}

// flood sends requests for new orders. Each caller sends its next one when it has a response.
func (s *service) flood(callers int, duration time.Duration) (ops int64, latency histogram) {
	var mu sync.Mutex // guards the results
	var running sync.WaitGroup
	end := time.Now().Add(duration)
	for range callers {
		running.Go(func() {
			for began := time.Now(); began.Before(end); began = time.Now() {
				checkStatus(s.post(lockRoute, rand.Text()), http.StatusCreated)
				took := time.Since(began)

				mu.Lock()
				ops++
				latency.add(took)
				mu.Unlock()
			}
		})
	}
	running.Wait()
	return ops, latency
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
