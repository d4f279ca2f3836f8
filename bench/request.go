package main

import (
	"fmt"
	"net/http"
	"slices"
	"time"
)

// The ways in which a service of the request scenario is locked, besides latchkitName and
// redislockName.
const (
	asyncName     = "latchkit, WithAsyncRelease"
	roundTripName = "one PING"
)

var requestCandidates = []string{redislockName, latchkitName, asyncName}

// distance is how far away Redis is.
type distance struct {
	title string
	delay time.Duration
}

var distances = []distance{
	{"Redis 1 ms away", time.Millisecond},
	{"Redis 0.5 ms away", 500 * time.Microsecond},
	{"Redis on loopback", 0},
}

// requests measures what a client of a gin service sees, with and without core.WithAsyncRelease.
func requests(b *bench) {
	addr, _ := b.startRedis()

	var latencyRows, retryRows [][]string
	for _, d := range distances {
		addr := addr
		if d.delay > 0 {
			addr = b.startProxy(addr, d.delay)
		}
		r := b.compareRoute(d.title, addr, lockRoute, requestCandidates)
		latencyRows = append(latencyRows, r.rowWithRatios(d.title, requestCandidates, sample.p50))
		retryRows = append(retryRows, b.backToBack(d.title, addr))
	}

	b.table(append(cells("Median of a request, ms"), requestCandidates...), latencyRows...)
	b.countRoundTrips(b.startProxy(addr, 2*time.Millisecond))
	b.table(cells("Back to back on two instances, with the option", "pairs", "lock: 409", "replay: 409", "replay: ran twice"), retryRows...)
}

// compareRoute sends requests, one at a time, to one route of a service for each candidate.
func (b *bench) compareRoute(label, addr string, route route, candidates []string) results {
	services := map[string]*service{}
	for _, name := range candidates {
		services[name] = startService(addr, name)
		defer services[name].close()
		services[name].measure(route, b.newKeyPrefix(), 50*time.Millisecond) // opens the connections
	}

	return b.compare(label, candidates, func(name string, _ int) sample {
		return services[name].measure(route, b.newKeyPrefix(), 300*time.Millisecond)
	})
}

// requestGap is the pause between two measured requests. It lets an asynchronous release finish, as
// it does between the requests of a service that is not overloaded.
const requestGap = time.Millisecond

func (s *service) measure(route route, keyPrefix string, duration time.Duration) sample {
	var latency histogram
	var ops int64

	finish := startSample(nil)
	for end := time.Now().Add(duration); time.Now().Before(end); ops++ {
		began := time.Now()
		checkStatus(s.post(route, fmt.Sprint(keyPrefix, ops)), http.StatusCreated)
		latency.add(time.Since(began))
		sleepExactly(requestGap)
	}

	measured := finish(ops)
	measured.Latency = latency
	return measured
}

// countRoundTrips reports the time that each route adds to a request, in units of a PING.
func (b *bench) countRoundTrips(addr string) {
	columns := []string{latchkitName, asyncName}

	var rows [][]string
	for _, route := range routes {
		r := b.compareRoute(route.title, addr, route, slices.Concat(columns, []string{unlocked, roundTripName}))
		row := cells(route.title)
		for _, name := range columns {
			trips := r.difference(name, unlocked, sample.p50) / r.difference(roundTripName, unlocked, sample.p50)
			row = append(row, fmt.Sprintf("%.1f", trips))
		}
		rows = append(rows, row)
	}
	b.table(append(cells("Round trips that a request waits for"), columns...), rows...)
}

// backToBack sends a request to one instance and, as soon as it has the response, the same request
// to another. The second may overtake the release of the first.
func (b *bench) backToBack(title, addr string) (row []string) {
	const pairs = 800
	instances := []*service{startService(addr, asyncName), startService(addr, asyncName)}
	defer instances[0].close()
	defer instances[1].close()

	countConflicts := func(route route) (conflicts int) {
		prefix := b.newKeyPrefix()
		for i := range pairs {
			key := fmt.Sprint(prefix, i)
			checkStatus(instances[i%2].post(route, key), http.StatusCreated)
			if status := instances[1-i%2].post(route, key); status == http.StatusConflict {
				conflicts++
			} else {
				checkStatus(status, http.StatusCreated)
			}
		}
		return conflicts
	}

	replayConflicts := countConflicts(replayRoute)
	secondRuns := int(instances[0].runs.Load()+instances[1].runs.Load()) - pairs
	lockConflicts := countConflicts(lockRoute)
	return cells(title, withCommas(pairs), withCommas(lockConflicts), withCommas(replayConflicts), withCommas(secondRuns))
}
