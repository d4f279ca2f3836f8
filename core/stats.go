package core

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// HeldLease describes a hold of this engine.
type HeldLease struct {
	Key       string // as passed to Acquire
	Kind      Kind
	Label     string
	Note      string // the Tracer's note; with otellock, the request's trace
	Fence     int64  // 0 if the backend cannot fence
	Since     time.Time
	Remaining time.Duration // until it ends unless it is extended
	Count     int           // its unreleased leases; more than 1 after a reentrant Acquire
	Renewed   bool          // it is renewed automatically
	Degraded  bool          // a fallback holds it without the backend
}

// Age returns how long the hold has lasted.
func (h HeldLease) Age() time.Duration { return time.Since(h.Since) }

func (h *hold) describeLocked() HeldLease {
	return HeldLease{
		Key:       h.Key.Name,
		Kind:      h.Kind,
		Label:     h.Label,
		Note:      h.Note,
		Fence:     h.Fence,
		Since:     h.began,
		Remaining: max(0, time.Until(h.deadline)),
		Count:     len(h.leases),
		Renewed:   h.renew,
		Degraded:  h.grant.Degraded != "",
	}
}

// Leases returns the holds of this engine, oldest first. It does not call the backend.
func (locks *Locks) Leases() []HeldLease {
	var all []HeldLease
	locks.mu.Lock()
	for _, h := range locks.holdsLocked() {
		all = append(all, h.describeLocked())
	}
	locks.unlock()

	slices.SortFunc(all, func(a, b HeldLease) int { return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Key, b.Key)) })
	return all
}

// WaitingKey describes the callers of this engine that wait for a key.
type WaitingKey struct {
	Key   string // as passed to Acquire
	Count int
	Since time.Time // when the first of them arrived
	Line  []Waiter  // the first 10
}

// Waiting returns the keys for which callers of this engine wait, longest wait first. It does not
// call the backend; use [Locks.Inspect] to see the waiters of other engines.
func (locks *Locks) Waiting() []WaitingKey {
	var all []WaitingKey
	locks.mu.Lock()
	for _, ks := range locks.keys {
		if waiting := ks.describeWaitersLocked(); waiting.Count > 0 {
			all = append(all, waiting)
		}
	}
	locks.unlock()

	slices.SortFunc(all, func(a, b WaitingKey) int { return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Key, b.Key)) })
	return all
}

// describeWaitersLocked leaves out the waiters that are still on their first attempt.
func (ks *keyState) describeWaitersLocked() WaitingKey {
	var earliest []*waiter
	for _, class := range []waiterClass{classOrdinary, classFair} { // the backlog is behind these
		limit := len(earliest) + driver.MostInLine
		for w := range ks.queue.all(class) {
			if len(earliest) == limit {
				break
			}
			if w.hasWaited {
				earliest = append(earliest, w)
			}
		}
	}
	if len(earliest) == 0 {
		return WaitingKey{}
	}
	slices.SortFunc(earliest, func(a, b *waiter) int { return cmp.Or(a.arrived.Compare(b.arrived), cmp.Compare(a.seq, b.seq)) })

	waiting := WaitingKey{Key: ks.key.Name, Since: earliest[0].arrived}
	for _, g := range ks.queue.groups() {
		waiting.Count += g.size
	}
	for _, w := range earliest[:min(len(earliest), driver.MostInLine)] {
		waiting.Line = append(waiting.Line, Waiter{Label: w.Label, Note: w.Note, Since: w.arrived})
	}
	return waiting
}

// LostLease describes a hold that ended without a successful release.
type LostLease struct {
	HeldLease // as it was at the time
	At        time.Time
	Reason    string // "expired", "unavailable", "deleted", "taken", "forced", "denied" or "closed"
}

// Age returns how long the hold had lasted when it was lost.
func (l LostLease) Age() time.Duration { return l.At.Sub(l.Since) }

const maxLosses = 100

// Losses returns the last 100 holds that this engine has lost, newest first.
func (locks *Locks) Losses() []LostLease {
	locks.mu.Lock()
	defer locks.unlock()
	all := slices.Clone(locks.losses)
	slices.Reverse(all)
	return all
}

// recordLossLocked adds a loss to Losses and to the log.
func (locks *Locks) recordLossLocked(h *hold, reason string) {
	if len(locks.losses) == maxLosses {
		locks.losses = locks.losses[1:]
	}
	lost := LostLease{HeldLease: h.describeLocked(), At: time.Now(), Reason: reason}
	locks.losses = append(locks.losses, lost)
	locks.logLossLocked(lost)
}

// TransferredLease describes a hold that ended with [Lease.Transfer].
type TransferredLease struct {
	HeldLease // as it was at the time
	At        time.Time
	Until     time.Time // when the key becomes free unless a worker has resumed it
}

const maxTransfers = 100

// Transfers returns the last 100 holds that this engine has transferred, newest first. The engine does
// not know whether they have been resumed; [Locks.Inspect] shows that.
func (locks *Locks) Transfers() []TransferredLease {
	locks.mu.Lock()
	defer locks.unlock()
	all := slices.Clone(locks.transfers)
	slices.Reverse(all)
	return all
}

// recordTransferLocked adds a lease that parked has replaced to Transfers.
func (locks *Locks) recordTransferLocked(held HeldLease, parked driver.Hold) {
	if len(locks.transfers) == maxTransfers {
		locks.transfers = locks.transfers[1:]
	}
	locks.transfers = append(locks.transfers, TransferredLease{held, parked.Since, parked.Since.Add(parked.TTL)})
}

// Breaker is the state of the circuit breaker for one node of the backend.
type Breaker struct {
	Node  string    // empty if there is only one node
	State string    // "closed", "open" or "half-open"
	Since time.Time // when it left the closed state; zero while it is closed
	Err   error     // the latest failure; nil while it is closed
}

// Breakers returns the circuit breakers of a fallback, sorted by node. Without a fallback there are
// none.
func (locks *Locks) Breakers() []Breaker {
	locks.mu.Lock()
	defer locks.unlock()
	return slices.SortedFunc(maps.Values(locks.breakers), func(a, b Breaker) int { return cmp.Compare(a.Node, b.Node) })
}
