package sim

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"reflect"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/internal/redlock"
	"github.com/latchkit/latchkit/fallback"
)

// world is one run: processes with users, and one server or the nodes of a RedLock.
type world struct {
	config
	rand    *rand.Rand // for decisions that are made sequentially
	checker *checker
	servers []*server
	lived   time.Duration

	ctx     context.Context // ends when something is broken
	working sync.WaitGroup
	alive   []*process
	all     []*process
}

// process has its own backend, which one or more engines share.
type process struct {
	name          string
	engines       []*core.Locks
	links         []*link         // one to each server
	ctx           context.Context // of what its users do
	kill          context.CancelFunc
	dead, closing bool // guarded by checker.mu
}

func newWorld(seed, smaller uint64) *world {
	r := rand.New(rand.NewPCG(seed, 0))
	w := &world{config: newConfig(r, seed, smaller), rand: r}
	w.checker = newChecker(w.config)
	return w
}

func (w *world) random() *rand.Rand { return rand.New(rand.NewPCG(w.seed, w.rand.Uint64())) }

func (w *world) run(*testing.T) {
	began := time.Now()
	w.ctx, w.checker.stop = context.WithCancel(context.Background())
	defer w.checker.stop()
	nodes := 1
	if w.redlock {
		nodes = 3 + w.rand.IntN(4)
	}
	for i := range nodes {
		// Clocks may differ by 1 %, see core's leaseDeadline.
		w.servers = append(w.servers, newServer(fmt.Sprint("server", i), w.checker, w.redlock, 1+(w.rand.Float64()-0.5)*0.018))
	}
	for i := range w.processes {
		w.start(string(rune('A' + i)))
	}
	w.working.Go(w.injectFaults)

	over := make(chan struct{})
	go func() {
		w.working.Wait()
		close(over)
	}()
	for looking := true; looking; {
		select {
		case <-over:
			looking = false
		case <-time.After(100 * time.Millisecond):
			w.checker.poll()
		}
	}
	w.lived = time.Since(began)
	time.Sleep(w.recoveryTime() + 10*w.ttl)
	w.checkLeaks()
}

// start adds a process with the given name.
func (w *world) start(name string) {
	p := &process{name: name}
	p.ctx, p.kill = context.WithCancel(w.ctx)
	var nodes []redlock.Node
	for _, s := range w.servers {
		l := s.link(name, w.delay, w.random())
		p.links, nodes = append(p.links, l), append(nodes, l)
	}
	var backend core.Backend = p.links[0]
	if w.redlock {
		backend = redlock.New(nodes, redlock.WithMaxTTL(max(core.DefaultTTL, 5*w.ttl)))
	}
	silent := slog.New(slog.DiscardHandler)
	if w.fallback {
		backend = newFallbackRecorder(name, w.checker, fallback.Wrap(backend, fallback.WithLogger(silent)))
	}
	for range w.engines {
		opts := []core.Option{core.WithLogger(silent), core.WithLabel("the same, so that locks are handed off")}
		if w.asyncRelease && len(w.all)%2 == 0 {
			opts = append(opts, core.WithAsyncRelease())
		}
		if w.badCallbacks > 0 {
			opts = append(opts, w.callbackOptions()...)
		}
		locks, err := core.New(backend, opts...)
		if err != nil {
			panic(err)
		}
		p.engines = append(p.engines, locks)
	}
	w.alive, w.all = append(w.alive, p), append(w.all, p)
	for i := range w.users {
		u := &user{world: w, name: fmt.Sprint(name, i), process: p, locks: p.engines[i%len(p.engines)], rand: w.random()}
		w.working.Go(u.run)
	}
}

// checkLeaks checks that no state is left in the engines or the servers, and ends the world.
func (w *world) checkLeaks() {
	synctest.Wait() // for the race detector: nobody writes any more
	for _, p := range w.alive {
		for _, locks := range p.engines {
			locks.Leases() // takes the mutex of what follows
			engine := reflect.ValueOf(locks).Elem()
			w.left(p.name, "keys", engine.FieldByName("keys"))
			w.left(p.name, "timers", engine.FieldByName("schedule").Elem().FieldByName("entries"))
		}
	}
	for _, p := range w.all {
		p.kill()
		for _, locks := range p.engines {
			locks.Close(p.ctx)
		}
	}
	time.Sleep(latePacket) // for packets in flight
	synctest.Wait()
	for _, s := range w.servers {
		s.store.Copy() // the same
		w.left(s.name, "locks", reflect.ValueOf(s.store).Elem().FieldByName("locks"))
	}
}

func (w *world) left(who, what string, in reflect.Value) {
	w.checker.mu.Lock()
	defer w.checker.mu.Unlock()
	if n := in.Len(); n > 0 {
		w.checker.failLocked("", "%s has %d %s left", who, n, what)
	}
}
