package core

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// HeldLease tells of a hold of this process.
type HeldLease struct {
	Key       string // as given to Acquire
	Kind      Kind
	Label     string
	Note      string // what the Tracer has left: with otellock the trace of the request
	Fence     int64  // 0: the backend cannot fence
	Since     time.Time
	Remaining time.Duration // until it ends unless it is extended
	Count     int           // leases of it that are not released: more than 1 where it was re-entered
	Renewed   bool          // it is renewed for as long as it is held
	Degraded  bool          // held without the store, by a fallback
}

// Age is for how long the hold has lasted.
func (h HeldLease) Age() time.Duration { return time.Since(h.Since) }

func (h *hold) describe() HeldLease {
	return HeldLease{Key: h.Key.Name, Kind: h.Kind, Label: h.Label, Note: h.Note, Fence: h.Fence, Since: h.began,
		Remaining: max(0, time.Until(h.deadline)), Count: len(h.leases), Renewed: h.renew, Degraded: h.grant.Degraded != ""}
}

// Leases tells what this engine holds, the oldest first. It asks nobody.
func (locks *Locks) Leases() []HeldLease {
	var all []HeldLease
	locks.mu.Lock()
	for _, h := range locks.holds() {
		all = append(all, h.describe())
	}
	locks.unlock()
	slices.SortFunc(all, func(a, b HeldLease) int { return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Key, b.Key)) })
	return all
}

// WaitingKey tells of those in this process who wait for a key.
type WaitingKey struct {
	Key   string // as given to Acquire
	Count int
	Since time.Time // when the first of them came
	Line  []Waiter  // who they are: the first 10
}

// Waiting tells for which keys Acquires of this engine wait, those that have waited longest first. It asks nobody: for
// those who wait elsewhere, Inspect a key.
func (locks *Locks) Waiting() []WaitingKey {
	var all []WaitingKey
	locks.mu.Lock()
	for _, l := range locks.lines {
		w := WaitingKey{Key: l.key.Name}
		for _, c := range l.waiters {
			if !c.waits { // it is on its first trip
				continue
			}
			w.Count++
			if len(w.Line) < driver.MostInLine {
				w.Line = append(w.Line, Waiter{Label: c.Label, Note: c.Note, Since: c.came})
			}
		}
		if w.Count > 0 {
			w.Since = w.Line[0].Since
			all = append(all, w)
		}
	}
	locks.unlock()
	slices.SortFunc(all, func(a, b WaitingKey) int { return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Key, b.Key)) })
	return all
}

// LostLease tells of a hold that was lost: it ended before its release.
type LostLease struct {
	HeldLease // as it was then
	At        time.Time
	Reason    string // "expired", "unavailable", "deleted", "taken", "forced", "denied" or "closed"
}

// Age is for how long the hold had lasted.
func (l LostLease) Age() time.Duration { return l.At.Sub(l.Since) }

// Losses tells of the last 100 holds that this engine has lost, the latest first.
func (locks *Locks) Losses() []LostLease {
	locks.mu.Lock()
	defer locks.unlock()
	all := slices.Clone(locks.losses)
	slices.Reverse(all)
	return all
}

const maxLosses = 100

// lostOne keeps the loss of h for those who ask afterwards, and logs it. mu is locked.
func (locks *Locks) lostOne(h *hold, reason string) {
	lost := LostLease{HeldLease: h.describe(), At: time.Now(), Reason: reason}
	if len(locks.losses) == maxLosses {
		locks.losses = slices.Delete(locks.losses, 0, 1)
	}
	locks.losses = append(locks.losses, lost)
	locks.logLoss(lost)
}

// Breaker is the state of one breaker before a node of the backend.
type Breaker struct {
	Node  string    // empty for the only one
	State string    // "closed", "open" or "half-open"
	Since time.Time // since when it is not closed; zero while it is
	Err   error     // the latest failure; nil while it is closed
}

// Breakers tells of the breakers of a fallback, in the order of their nodes. Without a fallback there are none.
func (locks *Locks) Breakers() []Breaker {
	locks.mu.Lock()
	defer locks.unlock()
	return slices.SortedFunc(maps.Values(locks.breakers), func(a, b Breaker) int { return cmp.Compare(a.Node, b.Node) })
}

// reported takes in what the backend has learned by itself.
func (locks *Locks) reported(event any) {
	switch e := event.(type) {
	case driver.Lost:
		locks.mu.Lock()
		if l := locks.lines[e.Key]; l != nil {
			for _, h := range slices.Clone(l.holds) {
				if h.Owner == e.Owner {
					h.forget()
					h.lose(e.Reason, e.Err)
				}
			}
		}
		locks.unlock()
	case driver.BreakerEvent:
		locks.mu.Lock()
		b := Breaker{Node: e.Node, State: e.To, Err: e.Err}
		if e.To != "closed" {
			b.Since = cmp.Or(locks.breakers[e.Node].Since, e.At)
		}
		locks.breakers[e.Node] = b
		locks.unlock()
		if t, ok := locks.settings.tracer.(BreakerTracer); ok {
			t.Breaker(e)
		}
	case driver.ClockOffset:
		if t, ok := locks.settings.tracer.(ClockTracer); ok {
			t.ClockOffset(e.Backend, e.Node, e.Offset)
		}
	}
}
