package main

import (
	"context"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
)

// counters are what Redis servers have counted since their start.
type counters struct {
	Commands float64 // including those that scripts ran
	Scripts  float64
	Bytes    float64 // received and sent
	CPU      time.Duration
}

func readCounters(servers []*redis.Client) (c counters) {
	for _, server := range servers {
		info, err := server.Info(context.Background(), "commandstats", "stats", "cpu").Result()
		check(err)
		c.addInfo(info)
	}
	return c
}

func (c *counters) addInfo(info string) {
	for line := range strings.Lines(info) {
		name, value, _ := strings.Cut(line, ":")
		switch name {
		case "total_net_input_bytes", "total_net_output_bytes":
			c.Bytes += parseNumber(value)
		case "used_cpu_sys", "used_cpu_user":
			c.CPU += time.Duration(parseNumber(value) * float64(time.Second))
		}

		command, isCommand := strings.CutPrefix(name, "cmdstat_")
		isOverhead := command == "info" || command == "hello" || strings.HasPrefix(command, "client")
		if !isCommand || isOverhead {
			continue
		}

		calls, _, _ := strings.Cut(strings.TrimPrefix(value, "calls="), ",")
		c.Commands += parseNumber(calls)
		if command == "evalsha" || command == "eval" {
			c.Scripts += parseNumber(calls)
		}
	}
}

func parseNumber(text string) float64 {
	n, err := strconv.ParseFloat(strings.TrimSpace(text), 64)
	check(err)
	return n
}

func (c counters) since(before counters) counters {
	return counters{c.Commands - before.Commands, c.Scripts - before.Scripts, c.Bytes - before.Bytes, c.CPU - before.CPU}
}

// processCPU returns the CPU time that this process has used.
func processCPU() time.Duration {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// liveMemory returns the bytes of this process's live heap and stacks.
func liveMemory() float64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // the second collection empties sync.Pools
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc + stats.StackInuse)
}

func percentOfCore(cpu, elapsed time.Duration) float64 {
	return 100 * cpu.Seconds() / elapsed.Seconds()
}
