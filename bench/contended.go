package main

import (
	"fmt"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	contendingProcesses  = 4
	goroutinesPerProcess = 8
)

// contendedKey measures one key that goroutines of several processes want all the time, and then one
// that only the goroutines of one process want.
func contendedKey(b *bench) {
	addr, counted := b.startRedis()
	b.limitRounds(3)

	var timeRows, waitRows, commandRows [][]string
	addRows := func(title string, r results) {
		timeRows = append(timeRows, r.rowWithRatios(title, libraries, sample.millis))
		commandRows = append(commandRows, r.row(title, libraries, sample.commands))

		waits := r.row(title, libraries, sample.p99Wait)
		for i, name := range libraries {
			waits[i+1] += " / " + number(r.median(name, sample.longestWait))
		}
		waitRows = append(waitRows, waits)
	}

	for _, c := range []struct {
		title          string
		work, duration time.Duration
	}{
		{"10 ms of work", 10 * time.Millisecond, 2 * time.Second},
		{"1 ms of work", time.Millisecond, time.Second},
		{"no work", 0, time.Second},
	} {
		addRows(c.title, b.compare(c.title, libraries, func(name string, _ int) sample {
			return contendInProcesses(contenderSettings{
				Library: name, Addr: addr, Work: c.work, Duration: c.duration, KeyPrefix: b.newKeyPrefix(),
			}, counted)
		}))
	}

	const title = "no work, 64 goroutines of one process"
	addRows(title, b.compareLockers(title, libraries, setup{addr: addr, goroutines: 64, waits: true}.open,
		load{goroutines: 64, oneKey: true, duration: 500 * time.Millisecond, servers: counted}))

	b.table(append(cells("Time per grant, ms"), libraries...), timeRows...)
	b.table(append(cells("Wait, p99 / longest, ms"), libraries...), waitRows...)
	b.table(append(cells("Redis commands per grant"), libraries...), commandRows...)
}

type contenderSettings struct {
	Library, Addr, KeyPrefix string
	Work, Duration           time.Duration
}

// contendInProcesses runs several processes of one library at the same time, and sums them up.
func contendInProcesses(settings contenderSettings, servers []*redis.Client) (total sample) {
	children := make([]*child, contendingProcesses)
	for i := range children {
		children[i] = startChild(contenderRole, settings)
	}
	for _, c := range children {
		c.waitUntilReady()
	}

	before := readCounters(servers)
	for _, c := range children {
		c.proceed()
	}
	time.Sleep(settings.Duration)
	total.Server = readCounters(servers).since(before)

	for _, c := range children {
		var s sample
		c.finish(30*time.Second, &s)
		total.merge(s)
	}
	return total
}

// runContender is the main function of one of those processes.
func runContender(s contenderSettings) sample {
	lk := setup{addr: s.Addr, goroutines: goroutinesPerProcess, waits: true}.open(s.Library)
	load{goroutines: goroutinesPerProcess, duration: 30 * time.Millisecond, keyPrefix: fmt.Sprintf("bench:warm:%d:", os.Getpid())}.run(lk)

	waitForParent()
	return load{goroutines: goroutinesPerProcess, oneKey: true, work: s.Work, duration: s.Duration, keyPrefix: s.KeyPrefix}.run(lk)
}
