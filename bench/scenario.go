package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime/pprof"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// bench is what a scenario measures with and reports to.
type bench struct {
	*host
	options
	report   report
	prefixes int
}

// report is the output of one scenario.
type report struct {
	Tables  string // Markdown, for a page
	Details string // the counts behind the tables, for table.txt
	Samples string // one line for each sample, for benchstat and the chart
}

// startRedis starts a server, and returns its address and a client that reads its counters.
func (b *bench) startRedis() (addr string, counted []*redis.Client) {
	server := redistest.Start(b)
	return server.Addr(), counterClients(server)
}

func counterClients(servers ...*redistest.Server) (clients []*redis.Client) {
	for _, server := range servers {
		clients = append(clients, server.NewClient(func(o *redis.Options) { o.PoolSize = 1 }))
	}
	return clients
}

// limitRounds shortens a scenario whose rounds take seconds.
func (b *bench) limitRounds(most int) { b.Rounds = min(b.Rounds, most) }

// results holds the samples of each candidate, one for each round.
type results map[string][]sample

// compare measures every candidate once in each round, starting with another one each time, so that
// a busy machine slows all of them alike. label names the comparison in bench.txt.
func (b *bench) compare(label string, candidates []string, measure func(candidate string, round int) sample) results {
	r := results{}
	for round := range b.Rounds {
		for i := range candidates {
			name := candidates[(i+round)%len(candidates)]
			id := benchmarkName(b.Scenario, label, name)

			stopProfile := b.startProfile(id)
			s := measure(name, round)
			stopProfile()

			r[name] = append(r[name], s)
			b.report.Samples += s.benchstatLine(id)
		}
	}
	b.report.Details += r.details(label, candidates)
	return r
}

// compareLockers is compare for lock libraries under one load. It opens and warms up each of them.
func (b *bench) compareLockers(label string, candidates []string, open func(name string) locker, l load) results {
	lockers := map[string]locker{}
	for _, name := range candidates {
		lockers[name] = open(name)
		defer lockers[name].close()
		l.keyPrefix = b.newKeyPrefix()
		l.warmUp(lockers[name])
	}

	return b.compare(label, candidates, func(name string, round int) sample {
		l.keyPrefix, l.seed = b.newKeyPrefix(), uint64(round)
		return l.run(lockers[name])
	})
}

// newKeyPrefix gives each sample keys of its own, so that what one leaves in Redis blocks no other.
func (b *bench) newKeyPrefix() string {
	b.prefixes++
	return fmt.Sprintf("bench:%d:", b.prefixes)
}

func (b *bench) startProfile(id string) (stop func()) {
	if b.ProfileDir == "" {
		return func() {}
	}

	check(os.MkdirAll(b.ProfileDir, 0o755))
	file, err := os.Create(filepath.Join(b.ProfileDir, strings.ReplaceAll(id, "/", "-")+".pprof"))
	check(err)
	check(pprof.StartCPUProfile(file))
	return func() {
		pprof.StopCPUProfile()
		check(file.Close())
	}
}

var notInBenchmarkName = regexp.MustCompile(`[^\w.+]+`)

func benchmarkName(scenario, label, candidate string) string {
	clean := func(text string) string { return notInBenchmarkName.ReplaceAllString(text, "-") }
	return "Benchmark" + strings.ToUpper(scenario[:1]) + scenario[1:] + "/case=" + clean(label) + "/peer=" + clean(candidate)
}

// median returns the median of a candidate's figure over the rounds, or NaN if there is none.
func (r results) median(candidate string, get figure) float64 {
	var values []float64
	for _, s := range r[candidate] {
		values = append(values, get(s))
	}
	return median(values)
}

// ratio returns the median over the rounds of candidate's figure divided by base's.
func (r results) ratio(candidate, base string, get figure) float64 {
	var ratios []float64
	for round := range min(len(r[candidate]), len(r[base])) {
		ratios = append(ratios, get(r[candidate][round])/get(r[base][round]))
	}
	return median(ratios)
}

// difference returns the median over the rounds of candidate's figure minus base's.
func (r results) difference(candidate, base string, get figure) float64 {
	var differences []float64
	for round := range min(len(r[candidate]), len(r[base])) {
		differences = append(differences, get(r[candidate][round])-get(r[base][round]))
	}
	return median(differences)
}
