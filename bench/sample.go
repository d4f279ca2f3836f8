package main

import (
	"fmt"
	"math"
	"runtime"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"
)

// sample is what one candidate did in one round. An operation is a lock and its release, or one
// request.
type sample struct {
	Ops     int64
	Errors  int64
	Stuck   bool // a goroutine did not return after its context had ended
	Elapsed time.Duration

	// Totals of the client's process, and of the servers.
	Allocs, AllocBytes uint64
	CPU                time.Duration
	Server             counters

	Wait    histogram // until the lock was granted
	Latency histogram // of the whole operation
}

// startSample starts the clock and the counters. The function that it returns reads them.
func startSample(servers []*redis.Client) (finish func(ops int64) sample) {
	var before, after runtime.MemStats
	runtime.GC()
	counted := readCounters(servers)
	runtime.ReadMemStats(&before)
	cpu, began := processCPU(), time.Now()

	return func(ops int64) sample {
		s := sample{Ops: ops, Elapsed: time.Since(began), CPU: processCPU() - cpu}
		runtime.ReadMemStats(&after)
		s.Allocs, s.AllocBytes = after.Mallocs-before.Mallocs, after.TotalAlloc-before.TotalAlloc
		s.Server = readCounters(servers).since(counted)
		return s
	}
}

// merge adds what another process did during the same time. Server counters are not added.
func (s *sample) merge(other sample) {
	s.Ops += other.Ops
	s.Errors += other.Errors
	s.Stuck = s.Stuck || other.Stuck
	s.Elapsed = max(s.Elapsed, other.Elapsed)
	s.Allocs += other.Allocs
	s.AllocBytes += other.AllocBytes
	s.CPU += other.CPU
	s.Wait.merge(other.Wait)
	s.Latency.merge(other.Latency)
}

// figure derives one number from a sample. It is NaN if the sample does not have it.
type figure func(sample) float64

func (s sample) perOp(total float64) float64 {
	if s.Ops == 0 {
		return math.NaN()
	}
	return total / float64(s.Ops)
}

func (s sample) nanos() float64       { return s.perOp(float64(s.Elapsed)) }
func (s sample) rate() float64        { return 1e9 / s.nanos() }
func (s sample) micros() float64      { return s.nanos() / 1e3 }
func (s sample) millis() float64      { return s.nanos() / 1e6 }
func (s sample) allocs() float64      { return s.perOp(float64(s.Allocs)) }
func (s sample) allocBytes() float64  { return s.perOp(float64(s.AllocBytes)) }
func (s sample) clientCPU() float64   { return s.perOp(float64(s.CPU)) / 1e3 }
func (s sample) serverCPU() float64   { return s.perOp(float64(s.Server.CPU)) / 1e3 }
func (s sample) commands() float64    { return s.perOp(s.Server.Commands) }
func (s sample) scripts() float64     { return s.perOp(s.Server.Scripts) }
func (s sample) wireBytes() float64   { return s.perOp(s.Server.Bytes) }
func (s sample) p50() float64         { return s.Latency.quantileMillis(0.5) }
func (s sample) p99() float64         { return s.Latency.quantileMillis(0.99) }
func (s sample) p99Wait() float64     { return s.Wait.quantileMillis(0.99) }
func (s sample) longestWait() float64 { return s.Wait.quantileMillis(1) }

// The units that the chart looks for in bench.txt.
const (
	unitTime    = "ns/op"
	unitP50     = "p50-ms"
	unitP99Wait = "p99-wait-ms"
)

// recordedFigures are the columns of table.txt and bench.txt.
var recordedFigures = []struct {
	unit string
	get  figure
}{
	{unitTime, sample.nanos},
	{"allocs/op", sample.allocs},
	{"B/op", sample.allocBytes},
	{"client-µs/op", sample.clientCPU},
	{"server-µs/op", sample.serverCPU},
	{"commands/op", sample.commands},
	{"scripts/op", sample.scripts},
	{"wire-B/op", sample.wireBytes},
	{unitP50, sample.p50},
	{"p99-ms", sample.p99},
	{unitP99Wait, sample.p99Wait},
}

func (s sample) benchstatLine(id string) string {
	if s.Ops == 0 {
		return ""
	}

	line := fmt.Sprintf("%s %d", id, s.Ops)
	for _, f := range recordedFigures {
		if value := f.get(s); value > 0 {
			line += fmt.Sprintf(" %.5g %s", value, f.unit)
		}
	}
	return line + "\n"
}

// median ignores NaNs, and returns NaN if nothing else is left.
func median(values []float64) float64 {
	sorted := slices.DeleteFunc(slices.Sorted(slices.Values(values)), math.IsNaN)
	n := len(sorted)
	if n == 0 {
		return math.NaN()
	}
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}
