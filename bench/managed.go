package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/pglock"
)

// The delays of the managed scenario. They are long enough to decide the result on two busy cores.
const (
	managedRoundTrip = 10 * time.Millisecond
	managedCommit    = 30 * time.Millisecond
)

const (
	// pglockConnections is the most that one process of pglock opens.
	pglockConnections = 9
	// withoutStandby is the setting with which commits do not wait for the standby.
	withoutStandby = " synchronous_commit=local"
	benchUser      = "user:7"
)

// protection is the middleware of a route, with latchkit or with bare statements.
type protection struct {
	title             string
	idempotency, lock bool
}

var protections = []protection{
	{title: "`ByParam`", lock: true},
	{title: "`Idempotency`", idempotency: true},
	{title: "both", idempotency: true, lock: true},
}

var managedCandidates = []string{bareSQLName, latchkitName}

// managedPostgres measures gin requests on a PostgreSQL that is distant and commits slowly, and then
// two requests that collide on a nearer one.
func managedPostgres(b *bench) {
	dsn := b.startDistantPostgres(managedRoundTrip, managedCommit)
	server := connectPostgres(dsn, bareSchema+";"+bareResponsesSchema+";"+pglock.Schema())

	b.oneCaller(server.name(), dsn)
	b.manyCallers(dsn, 32, pglockConnections, time.Second)
	b.manyCallers(dsn, 256, 25, 1500*time.Millisecond)
	b.capacity(dsn)
	b.collisions()
}

// start starts a service with this protection. pool limits the connections of bare statements.
func (p protection) start(candidate, dsn string, pool int) *service {
	var (
		s                 service
		idempotency, lock gin.HandlerFunc
	)
	if candidate == bareSQLName {
		s.db = openPool(dsn, pool)
		idempotency, lock = bareIdempotencyMiddleware(s.db), bareSQLMiddleware(s.db)
	} else {
		s.locks = newPostgresLocks(dsn)
		user, useLocks := func(*gin.Context) (string, error) { return benchUser, nil }, ginlock.WithLocker(s.locks)
		idempotency, lock = ginlock.Idempotency(user, keepResponses, useLocks), ginlock.ByParam("order", useLocks)
	}

	r := newGin()
	if p.idempotency {
		r.Use(idempotency)
	}
	if p.lock {
		r.Use(lock)
	}
	r.POST(lockRoute.path+":order", s.respond)
	s.serve(r)
	return &s
}

// compareFloods floods each candidate's service in turn, and closes them all at the end.
func (b *bench) compareFloods(label string, candidates []string, start func(name string) *service, callers int, duration time.Duration) results {
	services := map[string]*service{}
	for _, name := range candidates {
		services[name] = start(name)
		defer services[name].close()
		services[name].flood(min(callers, 64), 300*time.Millisecond, nil) // opens the connections and prepares the statements
	}
	return b.compare(label, candidates, func(name string, _ int) sample { return services[name].flood(callers, duration, nil) })
}

// oneCaller reports the latency of a lone request, and the commits that it waits for. Those are the
// time that it saves if commits do not wait for the standby, in units of what one INSERT saves.
func (b *bench) oneCaller(serverName, dsn string) {
	commit := b.measureCommit(dsn)

	var rows [][]string
	for _, p := range protections {
		const bareLocal, latchkitLocal = bareSQLName + ", local commits", latchkitName + ", local commits"
		start := func(name string) *service {
			switch name {
			case bareLocal:
				return p.start(bareSQLName, dsn+withoutStandby, pglockConnections)
			case latchkitLocal:
				return p.start(latchkitName, dsn+withoutStandby, pglockConnections)
			}
			return p.start(name, dsn, pglockConnections)
		}
		r := b.compareFloods("1 caller, "+p.title, []string{bareSQLName, latchkitName, bareLocal, latchkitLocal}, start, 1, 400*time.Millisecond)

		commits := func(name, local string) string {
			return fmt.Sprintf("%.1f", r.difference(name, local, sample.p50)/commit)
		}
		rows = append(rows,
			cells(p.title+": commits waited for", commits(bareSQLName, bareLocal), commits(latchkitName, latchkitLocal)),
			r.rowWithRatios(p.title+": median latency, ms", managedCandidates, sample.p50))
	}
	b.table(append(cells(serverName+", 1 caller"), managedCandidates...), rows...)
}

// measureCommit returns the milliseconds for which one commit waits for the standby.
func (b *bench) measureCommit(dsn string) float64 {
	const synchronous, local = "one INSERT", "one INSERT, local commit"
	sources := map[string]string{synchronous: dsn, local: dsn + withoutStandby}

	r := b.compare("commit", []string{synchronous, local}, func(name string, _ int) sample {
		const inserts = 9 // the median leaves out the first, which also connects
		db := openPool(sources[name], 1)
		defer db.Close()

		var latency histogram
		finish := startSample(nil)
		for range inserts {
			began := time.Now()
			writeRow(context.Background(), db, bareAcquire, rand.Text(), bareOwner, lockTTL.Seconds())
			latency.add(time.Since(began))
		}
		s := finish(inserts)
		s.Latency = latency
		return s
	})
	return r.difference(synchronous, local, sample.p50)
}

// manyCallers compares latchkit's rate with that of bare statements on a pool of the given size.
func (b *bench) manyCallers(dsn string, callers, pool int, duration time.Duration) {
	var rows [][]string
	for _, p := range protections {
		start := func(name string) *service { return p.start(name, dsn, pool) }
		r := b.compareFloods(fmt.Sprintf("%d callers, %s", callers, p.title), managedCandidates, start, callers, duration)
		rows = append(rows, append(r.rowWithRatios(p.title, managedCandidates, sample.rate), r.rejections(latchkitName)))
	}
	b.table(cells(fmt.Sprintf("%d callers, requests a second", callers), fmt.Sprintf("%s, pool of %d", bareSQLName, pool), latchkitName, "503s"), rows...)
}

// capacity reports the rate of one process that has more callers than it can serve at once.
func (b *bench) capacity(dsn string) {
	var rows [][]string
	for _, p := range protections {
		start := func(name string) *service { return p.start(name, dsn, 0) }
		r := b.compareFloods("capacity, "+p.title, []string{latchkitName}, start, capacityCallers, 1500*time.Millisecond)
		rows = append(rows, cells(p.title,
			number(r.median(latchkitName, sample.rate)), number(r.median(latchkitName, sample.p50)), r.rejections(latchkitName)))
	}
	b.table(cells(fmt.Sprintf("Capacity of one process, %d callers", capacityCallers), "requests a second", "median latency, ms", "503s"), rows...)
}

// rejections returns a cell with the 503s of a candidate's floods, over all rounds.
func (r results) rejections(candidate string) string {
	var rejected, requests int64
	for _, s := range r[candidate] {
		rejected += s.Errors
		requests += s.Errors + s.Ops
	}
	return withCommas(int(rejected)) + " of " + withCommas(int(requests))
}
