package main

import (
	"fmt"
	"slices"
	"time"
)

// freeKeys measures locks that nobody else wants, on a Redis on loopback.
func freeKeys(b *bench) {
	addr, counted := b.startRedis()
	columns := append(slices.Clone(libraries), bareName)

	var timeRows [][]string
	for _, goroutines := range []int{1, 2, 8, 128} {
		// The extra candidates appear in table.txt only.
		candidates := slices.Clone(columns)
		switch goroutines {
		case 1:
			candidates = append(candidates, fencedName)
		case 128:
			candidates = append(candidates, pipelinedName)
		}

		title := goroutineCount(goroutines)
		r := b.compareLockers(title, candidates, setup{addr: addr, goroutines: goroutines}.open,
			load{goroutines: goroutines, duration: 250 * time.Millisecond, servers: counted})

		timeRows = append(timeRows, r.rowWithRatios(title, columns, sample.micros))
	}

	b.table(append(cells("Wall time per lock, µs"), columns...), timeRows...)
}

func goroutineCount(n int) string {
	if n == 1 {
		return "1 goroutine"
	}
	return withCommas(n) + " goroutines"
}

// distantRedis measures the latency of requests that arrive at random, with Redis 1 ms away.
func distantRedis(b *bench) {
	addr, counted := b.startRedis()
	addr = b.startProxy(addr, time.Millisecond)

	var rows [][]string
	for _, l := range []load{
		{rate: 200, duration: 1500 * time.Millisecond, servers: counted},
		{rate: 1000, duration: 600 * time.Millisecond, servers: counted},
	} {
		r := b.compareLockers(fmt.Sprintf("%.0f a second", l.rate), libraries, setup{addr: addr}.open, l)
		rate := withCommas(int(l.rate)) + " requests/s"
		rows = append(rows, r.rowWithRatios(rate+", median", libraries, sample.p50), r.rowWithRatios(rate+", p99", libraries, sample.p99))
	}
	b.table(append(cells("Lock and release, ms"), libraries...), rows...)
}
