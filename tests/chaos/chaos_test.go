package chaos

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
)

var (
	chaosDuration = flag.Duration("chaos.duration", 0, "repeat random faults for this long; 0 runs each fault once")
	chaosSeed     = flag.Uint64("chaos.seed", 0, "the seed of the random choices; 0 picks a new one")
	chaosTable    = flag.String("chaos.table", "", "write the table of results to this file, as Markdown")
)

// concurrency is how many scenarios run at a time. They mostly wait.
const concurrency = 4

func TestMain(m *testing.M) {
	if os.Getenv(workerEnv) != "" {
		if err := work(os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, "worker:", err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	flag.Parse()
	for *chaosSeed == 0 {
		*chaosSeed = rand.Uint64N(1e6)
	}
	leakcheck.Main(m)
}

// TestChaos injects every fault once, at moments chosen by the seed. With -chaos.duration it repeats
// them in random order.
func TestChaos(t *testing.T) {
	t.Logf("-chaos.seed %d", *chaosSeed)
	results := table{scenarios: map[*scenario]result{}}
	next := make(chan func())
	var all sync.WaitGroup
	for range concurrency {
		all.Go(func() {
			for inject := range next {
				inject()
			}
		})
	}
	rng, end := rand.New(rand.NewPCG(*chaosSeed, 0)), time.Now().Add(*chaosDuration)
	for round := 0; round == 0 || time.Now().Before(end) && !t.Failed(); round++ {
		for _, i := range rng.Perm(len(scenarios)) {
			r, seed := &scenarios[i], rng.Uint64()
			next <- func() {
				t.Run(r.name, func(t *testing.T) {
					a := newArena(t, seed, r.servers)
					r.inject(a)
					recovered := a.awaitWork()
					results.add(a.check(r, recovered))
				})
			}
		}
	}
	close(next)
	all.Wait()
	results.print(t)
}

// The checker reports every violation, and nothing else.
func TestChecker(t *testing.T) {
	permit := request{Kind: core.Limited, Limit: 2}
	at := func(q request, start, end, fence int64) *hold {
		return &hold{request: q, Requested: start - 1, Start: start, Until: end, Fence: fence}
	}
	lost := at(request{}, 1, 900, 1)
	lost.Seen, lost.Lost = 50, 100
	for _, c := range []struct {
		what                            string
		holds                           []*hold
		overlaps, unnotified, badFences int
	}{
		{"one after the other", []*hold{at(request{}, 1, 9, 1), at(request{}, 9, 20, 2)}, 0, 0, 0},
		{"two holders", []*hold{at(request{}, 1, 9, 1), at(request{}, 8, 20, 2)}, 1, 0, 0},
		{"two for long", []*hold{at(request{}, 1, 9000, 1), at(request{}, 8, 20, 2)}, 1, 1, 0},
		{"lost before the next came", []*hold{lost, at(request{}, 60, 200, 2)}, 0, 0, 0},
		{"a smaller fence", []*hold{at(request{}, 1, 9, 2), at(request{}, 11, 20, 1)}, 0, 0, 1},
		{"a writer beside a reader", []*hold{at(request{Kind: core.Shared}, 1, 9, 1), at(request{}, 8, 20, 2)}, 1, 0, 0},
		{"readers", []*hold{at(request{Kind: core.Shared}, 1, 9, 1), at(request{Kind: core.Shared}, 8, 20, 2)}, 0, 0, 0},
		{"a third permit", []*hold{at(permit, 1, 900, 1), at(permit, 5, 900, 2), at(permit, 10, 900, 3)}, 1, 0, 0},
		{"permits after their server lost two", []*hold{at(permit, 1, 900, 1), at(permit, 5, 900, 2), at(permit, 100, 9000, 3),
			at(permit, 102, 9000, 4)}, 2, 0, 0},
	} {
		a := &arena{workerConfig: workerConfig{TTL: 1000}, victimRecorder: &recorder{process: "victim"}}
		got := [3]int{len(overlaps(c.holds, (*hold).trustedEnd)), len(overlaps(c.holds, a.notifiedBy)), len(fenceViolations(c.holds, true))}
		if want := [3]int{c.overlaps, c.unnotified, c.badFences}; got != want {
			t.Errorf("%s: %v, want %v", c.what, got, want)
		}
	}
}

// Only a hand-off just after the server has lost the key may have a token that is out of order.
func TestChecker_HandOffException(t *testing.T) {
	at := func(process string, start, fence int64) *hold {
		return &hold{Process: process, Requested: start - 1, Start: start, Released: start + 5, Until: 900, Fence: fence}
	}
	granted := at("a", 10, 100)
	for _, c := range []struct {
		what       string
		holds      []*hold
		excluding  bool
		violations int
	}{
		{"a smaller token", []*hold{granted, at("b", 12, 200), at("a", 20, 101)}, false, 0},
		{"an equal token", []*hold{granted, at("b", 12, 101), at("a", 20, 101)}, false, 0},
		{"a second hand-off", []*hold{granted, at("b", 12, 200), at("a", 20, 101), at("a", 30, 102)}, false, 0},
		{"the server kept its data", []*hold{granted, at("b", 12, 200), at("a", 20, 101)}, true, 1},
		{"no hand-off", []*hold{granted, at("b", 12, 200), at("a", 20, 150)}, false, 1},
		{"the other came after the hand-off", []*hold{granted, at("a", 20, 101), at("b", 30, 101)}, false, 1},
		{"the other came before the grant", []*hold{at("b", 2, 200), granted, at("a", 20, 101)}, false, 2},
	} {
		if got := fenceViolations(c.holds, c.excluding); len(got) != c.violations {
			t.Errorf("%s: %q, want %d violations", c.what, got, c.violations)
		}
	}
}
