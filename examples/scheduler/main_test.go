package main

import (
	"bytes"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/examples/internal/demo"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// The workers are child processes of the test binary.
func TestMain(m *testing.M) {
	demo.Child(runWorker)
	leakcheck.Main(m)
}

func TestRun_EmbeddedRedis(t *testing.T) { checkRun(t, "") }

func TestRun_RealRedis(t *testing.T) { checkRun(t, redistest.Start(t).Addr()) }

var (
	leads   = regexp.MustCompile(`(?m)^ *[\d.]+s  (\w+) leads, with fence \d+$`)
	kills   = regexp.MustCompile(`(?m)^ *[\d.]+s  kill -9 of (\w+), the leader$`)
	summary = regexp.MustCompile(`^(\w+) took over ([\d.]+)s after (\w+) was killed \(TTL 2s\); (\d+) jobs, each run once$`)
)

func checkRun(t *testing.T, addr string) {
	t.Parallel() // most of it is waiting
	var out bytes.Buffer
	if err := demo.Run(t.Context(), &out, addr, run); err != nil {
		t.Fatalf("the example failed: %v\n%s", err, out.String())
	}
	t.Log("\n" + out.String())
	if made, has := strings.Count(out.String(), " makes the nightly report\n"), strings.Count(out.String(), " has the nightly report\n"); made != 1 || has != 3 {
		t.Errorf("the nightly report was made %d times, and %d workers have it", made, has)
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	last := summary.FindStringSubmatch(lines[len(lines)-1])
	led, killed := leads.FindAllStringSubmatch(out.String(), -1), kills.FindStringSubmatch(out.String())
	if last == nil || len(led) != 2 || killed == nil {
		t.Fatal("the output lacks a leader, the kill or the summary")
	}
	if led[0][1] != killed[1] || last[3] != killed[1] || led[1][1] != last[1] || last[1] == last[3] {
		t.Errorf("%s led and %s was killed; then %s led", led[0][1], killed[1], led[1][1])
	}
	if took, _ := strconv.ParseFloat(last[2], 64); took <= 0 || took > ttl.Seconds()+10 {
		t.Errorf("the take-over took %.2fs", took)
	}
	if n, _ := strconv.Atoi(last[4]); n < 2*jobsPerLeader {
		t.Errorf("%d jobs", n)
	}
}
