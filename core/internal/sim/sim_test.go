package sim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
)

var (
	only         = flag.String("sim.seed", "", "repeat only this world, such as 7, or 7/1a for a simplified one")
	from         = flag.Uint64("sim.from", 1, "the first seed; 0 picks a random one")
	onlyFallback = flag.Bool("sim.fallback", false, "only in worlds with a fallback")
	onlyRedLock  = flag.Bool("sim.redlock", false, "only in worlds with a RedLock")
	last         = flag.Duration("sim.for", 3*time.Second, "for how long")
	lines        = flag.Int("sim.lines", 60, "lines of history to show for a failure")
)

func TestSimulation(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // to make a seed as reproducible as possible
	seed, smaller, repeated := *from, uint64(0), *only != ""
	if repeated {
		seed, smaller = parse(t, *only)
	} else if seed == 0 {
		seed = rand.Uint64N(1e9)
	}
	var lived time.Duration
	var runs, granted int
	for began := time.Now(); time.Since(began) < *last; runs++ {
		w := simulate(t, seed, smaller)
		if w.checker.broken != "" {
			t.Logf("seed %s breaks, after %d runs; looking for a smaller world", name(seed, smaller), runs+1)
			w = shrink(t, w)
			t.Fatalf("make sim SEED=%s\n%+v\n%s", name(seed, w.smaller), w.config, w.checker.broken)
		}
		lived, granted = lived+w.lived, granted+w.checker.granted
		if !repeated {
			seed++
		}
		for !repeated && !isSelected(newWorld(seed, smaller).config) {
			seed++
		}
	}
	t.Logf("%d worlds, %.0f hours, %d leases", runs, lived.Hours(), granted)
}

// isSelected reports whether a world has the parts that the flags ask for.
func isSelected(c config) bool {
	return (c.fallback || !*onlyFallback) && (c.redlock || !*onlyRedLock)
}

func parse(t *testing.T, name string) (seed, smaller uint64) {
	number, mask, _ := strings.Cut(name, "/")
	seed, err := strconv.ParseUint(number, 10, 64)
	if err == nil && mask != "" {
		smaller, err = strconv.ParseUint(mask, 16, 64)
	}
	if err != nil {
		t.Fatalf("-sim.seed %q: must be a number, or a number/hexadecimal: %v", name, err)
	}
	return seed, smaller
}

func name(seed, smaller uint64) string {
	if smaller == 0 {
		return fmt.Sprint(seed)
	}
	return fmt.Sprintf("%d/%x", seed, smaller)
}

// livelockTimeout is the real time after which a run counts as a livelock. A run normally takes under a second.
const livelockTimeout = 5 * time.Minute

// simulate runs one world.
func simulate(t *testing.T, seed, smaller uint64) *world {
	w := newWorld(seed, smaller)
	watchdog := time.AfterFunc(livelockTimeout, func() {
		w.checker.mu.Lock()
		panic(fmt.Sprintf("seed %s does not end: %+v\n%s", name(seed, smaller), w.config, w.checker.history("")))
	})
	defer watchdog.Stop()
	defer func() {
		if p := recover(); p != nil { // goroutines are left
			stacks := make([]byte, 1<<20)
			t.Fatalf("seed %s: %v: %+v\n%s", name(seed, smaller), p, w.config, stacks[:runtime.Stack(stacks, true)])
		}
	}()
	synctest.Test(t, w.run)
	return w
}

// shrink looks for a smaller world that fails too.
func shrink(t *testing.T, w *world) *world {
	for began, i := time.Now(), 0; i < len(smallerWorlds) && time.Since(began) < 20*time.Second; i++ {
		for range 5 {
			if try := simulate(t, w.seed, w.smaller|1<<i); try.checker.broken != "" {
				w = try
				break
			}
		}
	}
	return w
}

// smallerWorlds are the ways to simplify a world. The bits after a seed's slash select them.
var smallerWorlds = []func(c *config){
	func(c *config) { c.faults = 0 },
	func(c *config) { c.redlock = false },
	func(c *config) { c.fallback = false },
	func(c *config) { c.processes = 1 },
	func(c *config) { c.engines = 1 },
	func(c *config) { c.kinds = 0 },
	func(c *config) { c.forces = 0 },
	func(c *config) { c.bursts = 0 },
	func(c *config) { c.long = 0 },
	func(c *config) { c.keys = 1 },
	func(c *config) { c.users = min(c.users, 5) },
	func(c *config) { c.users = min(c.users, 2) },
	func(c *config) { c.users = 1 },
	func(c *config) { c.badCallbacks = 0 },
	func(c *config) { c.asyncRelease = false },
}

// config is the shape of a world, as chosen by its seed.
type config struct {
	seed, smaller uint64

	processes, engines, users int // engines of each process over one backend, and users of each process
	keys, faults              int
	redlock, fallback         bool
	asyncRelease              bool          // every other process has WithAsyncRelease
	ttl, delay                time.Duration // of most leases, and of a packet
	pause                     time.Duration // the occasional long pause of a user
	kinds, forces, bursts     float64       // the rates of other lock modes, ForceRelease and bursts
	long                      float64       // how often a lease is held for long
	badCallbacks              float64       // how often the Tracer or the logger panics; 0: there is no Tracer
}

func newConfig(r *rand.Rand, seed, smaller uint64) config {
	c := config{seed: seed, smaller: smaller, processes: 1 + r.IntN(3), engines: 1 + r.IntN(2), users: 1 + r.IntN(5), keys: 1 + r.IntN(3),
		ttl:   []time.Duration{200 * time.Millisecond, time.Second, 10 * time.Second, core.DefaultTTL}[r.IntN(4)],
		delay: time.Duration(50+r.IntN(1000)) * time.Microsecond, pause: time.Second}
	one := func(in int) bool { return r.IntN(in) == 0 }
	if one(2) {
		c.kinds = 0.5
	}
	if one(4) {
		c.forces = 0.05
	}
	if one(10) {
		c.bursts = 0.02
	}
	if one(10) {
		c.users = 30
	}
	if one(2) {
		c.faults, c.pause, c.fallback, c.redlock = 1+r.IntN(5), 5*time.Second, one(2), one(4)
		if c.fallback || one(2) {
			c.long = 0.3
		}
	}
	if one(4) {
		c.badCallbacks = 0.05
	}
	c.asyncRelease = seed%2 == 1
	if c.fallback {
		c.engines, c.keys = 2, 1 // the fallback must make them exclude each other
	}
	for i, smaller := range smallerWorlds {
		if c.smaller&(1<<i) != 0 {
			smaller(&c)
		}
	}
	return c
}
