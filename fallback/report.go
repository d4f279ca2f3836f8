package fallback

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sony/gobreaker/v2"

	"github.com/latchkit/latchkit/core/driver"
)

// Report implements driver.Reporter: first the states that the breakers are in, then what happens.
func (b *backend) Report(tell func(event any)) {
	if r, ok := b.store.(driver.Reporter); ok {
		r.Report(func(event any) { b.engines.add(func() { tell(event) }) })
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.node(b.Node(driver.Key{Name: "any"})) // mostly the only one
	for _, n := range b.nodes {
		event := n.event("", gobreaker.State(n.state.Load()))
		b.engines.add(func() { tell(event) })
	}
	b.tells, b.open = append(b.tells, tell), b.open+1
}

// tell tells the engines of event. b.mu is locked, as in all that follows.
func (b *backend) tell(event any) {
	for _, tell := range b.tells {
		b.engines.add(func() { tell(event) })
	}
}

// degraded tells the user's function of a lease that is held without the store.
func (b *backend) degraded(what Crossing, n *node, key driver.Key) {
	if what == Granted {
		n.granted++
	}
	fn := b.settings.onDegraded
	if fn == nil {
		return
	}
	d := Degradation{What: what, Key: key.String(), Node: n.name, At: time.Now(), Missed: b.missed}
	if b.missed++; b.users.waiting.Load() < 1024 {
		b.missed = 0
		b.users.add(func() { fn(d) })
	}
}

func (n *node) event(from string, to gobreaker.State) driver.BreakerEvent {
	e := driver.BreakerEvent{Backend: n.backend.Name(), Node: n.name, From: from, To: to.String(), At: time.Now()}
	if to != gobreaker.StateClosed {
		e.Err = n.failure
	}
	return e
}

// changed is called by the breaker, under its lock.
func (n *node) changed(name string, from, to gobreaker.State) {
	b := n.backend
	n.state.Store(int64(to))
	b.tell(n.event(from.String(), to))
	if fn := b.settings.breaker.OnStateChange; fn != nil {
		b.users.add(func() { fn(strings.TrimSpace(name+" "+n.name), from, to) })
	}
	switch {
	case from == gobreaker.StateClosed:
		n.log(slog.LevelWarn, "the lock store cannot serve: until it is back, each process locks for itself only", "error", n.failure,
			"next", "see whether the server is up, reachable, writable and not full")
		n.retryIn(b.settings.breaker.Timeout)
	case to != gobreaker.StateClosed:
		return
	case n.taken > 0:
		n.log(slog.LevelWarn, "the lock store is back, and others had taken keys that were held here: those leases are lost", "keys", n.taken,
			"next", "look for work that was done twice; fallback.WithOnDegraded tells the keys")
	default:
		n.log(slog.LevelInfo, "the lock store is back, and has what is held here")
	}
	n.since = time.Now()
}

// eachMinute logs once a minute that the node is still away.
func (n *node) eachMinute() {
	if time.Since(n.logged) < time.Minute {
		return
	}
	n.log(slog.LevelWarn, "the lock store is still away", "for", time.Since(n.since).Round(time.Second),
		"locks granted here since the last line", n.granted, "next", "other processes grant the same keys: stop what must not happen twice")
}

func (n *node) log(level slog.Level, text string, args ...any) {
	n.logged, n.granted = time.Now(), 0
	log := cmp.Or(n.backend.settings.logger, slog.Default()).With("backend", n.backend.Name(), "node", n.name)
	n.backend.users.add(func() { log.Log(context.Background(), level, "latchkit: "+text, args...) })
}

// queue calls functions in order, with no lock held. add returns what is closed when fn has returned.
type queue struct {
	mu      sync.Mutex
	last    chan struct{} // closed when the last one has returned
	waiting atomic.Int64
}

func (q *queue) add(fn func()) (returned <-chan struct{}) {
	q.mu.Lock()
	defer q.mu.Unlock()
	before, done := q.last, make(chan struct{})
	q.last = done
	q.waiting.Add(1)
	go func() {
		if before != nil {
			<-before
		}
		fn()
		q.waiting.Add(-1)
		close(done)
	}()
	return done
}
