package sim

import (
	"context"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/internal/memory"
)

// latePacket is how long a request may stay in the network.
const latePacket = 65 * time.Second

// recoveryTime is how long the effects of a fault may last: a packet, a lease or a quarantine.
func (c *config) recoveryTime() time.Duration { return latePacket + max(core.DefaultTTL, 6*c.ttl) }

// injectFaults injects one fault after another, and then leaves time to check the recovery.
func (w *world) injectFaults() {
	w.sleep(w.upTo(20 * time.Second))
	for range w.faults {
		w.checker.beginFault()
		w.fault()
		w.checker.healthyAfter(w.recoveryTime())
		w.sleep(5*time.Second + w.upTo(20*time.Second))
		if w.rand.IntN(3) == 0 {
			w.sleep(w.recoveryTime())
		}
	}
	end := 30 * time.Second
	if w.faults > 0 {
		end += w.recoveryTime()
	}
	w.checker.stopUsersAfter(end)
}

func (w *world) fault() {
	s, last := w.servers[w.rand.IntN(len(w.servers))], w.upTo(8*time.Second)
	what := w.rand.IntN(9)
	if w.fallback && w.rand.IntN(2) == 0 {
		what = 3 // a hang exercises the fallback most
	}
	switch what {
	case 0:
		w.note("packets are lost")
		drops := w.rand.Float64() / 2
		w.onLinks(s, last, func(l *link, on bool) { l.drops = drops * float64(btoi(on)) })
	case 1:
		w.note("packets take long")
		stalls := w.rand.Float64() / 2
		w.onLinks(s, last, func(l *link, on bool) { l.stalls = stalls * float64(btoi(on)) })
	case 2:
		w.note("the network is partitioned")
		w.onLinks(s, last, func(l *link, on bool) { l.cut = on })
	case 4:
		w.note("%s refuses to write", s.name)
		s.set(func() { s.refuses = true })
		w.sleep(last)
		s.set(func() { s.refuses = false })
	case 5:
		w.awaitQuarantine()
		w.note("%s restarts empty", s.name)
		empty := memory.New()
		empty.Now = s.store.Now
		w.restart(s, w.upTo(last), empty)
	case 6:
		w.awaitQuarantine()
		w.note("a replica takes over from %s that lags behind", s.name)
		s.mu.Lock()
		replica := s.store.Copy()
		s.mu.Unlock()
		w.sleep(w.upTo(w.upTo(time.Second)))
		w.restart(s, w.upTo(last), replica)
	case 7:
		w.note("a process dies")
		w.replace(func(p *process) {
			for _, l := range p.links {
				l.set(func() { l.dead = true })
			}
		})
	case 8:
		w.note("a process ends")
		w.replace(func(p *process) {
			w.checker.onClose(p)
			ctx, cancel := context.WithTimeout(w.ctx, w.upTo(time.Second))
			defer cancel()
			for _, locks := range p.engines {
				locks.Close(ctx)
			}
		})
	case 3:
		w.note("%s hangs", s.name)
		s.set(func() { s.hangs = make(chan struct{}) })
		w.sleep(last + w.upTo(8*time.Second))
		s.set(func() { close(s.hangs); s.hangs = nil })
	}
	w.note("that is over")
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

func (w *world) note(format string, args ...any) {
	w.checker.mu.Lock()
	defer w.checker.mu.Unlock()
	w.checker.note("", "---- "+format, args...)
}

func (w *world) upTo(d time.Duration) time.Duration {
	return time.Duration(w.rand.Float64() * float64(d))
}

// sleep ends early with the run.
func (w *world) sleep(d time.Duration) {
	select {
	case <-time.After(d):
	case <-w.ctx.Done():
	}
}

// onLinks changes all links to s, or all links of one process, for a while.
func (w *world) onLinks(s *server, last time.Duration, set func(l *link, on bool)) {
	links := s.links
	if w.rand.IntN(2) == 0 {
		links = w.alive[w.rand.IntN(len(w.alive))].links
	}
	for _, l := range links {
		l.set(func() { set(l, true) })
	}
	w.sleep(last)
	for _, l := range links {
		l.set(func() { set(l, false) })
		l.reconnect()
	}
}

// restart stops s for a while, and restarts it with the given data.
func (w *world) restart(s *server, last time.Duration, memory *memory.Store) {
	s.set(func() { s.off = true })
	w.sleep(last)
	s.replace(memory)
	s.set(func() { s.off = false })
}

// awaitQuarantine waits until no node of a RedLock is quarantined. RedLock guarantees nothing if a
// majority loses its data within one quarantine.
func (w *world) awaitQuarantine() {
	if w.redlock {
		w.sleep(w.recoveryTime())
	}
}

// replace ends a process, and starts another in its place.
func (w *world) replace(end func(p *process)) {
	i := w.rand.IntN(len(w.alive))
	p := w.alive[i]
	end(p)
	w.checker.onDeath(p)
	p.kill()
	w.alive = append(w.alive[:i:i], w.alive[i+1:]...)
	w.start(p.name)
}
