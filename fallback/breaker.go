package fallback

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/sony/gobreaker/v2"

	"github.com/latchkit/latchkit/core/driver"
)

// node is one server of the remote backend, with its circuit breaker.
type node struct {
	backend *Backend
	name    string
	breaker *gobreaker.TwoStepCircuitBreaker[struct{}] // called only with backend.mu held
	state   atomic.Int64                               // the breaker's state, readable without a lock

	writeBacks writeBackLimit

	// Used only by tryRecover, which never runs concurrently with itself.
	lastResyncFailed      bool
	lastProbeInconclusive bool

	// Guarded by backend.mu.
	changedAt      time.Time // when the breaker last left or entered the closed state
	lastSample     time.Time
	lastFailure    error  // nil if the last sample was a success
	lastOwner      string // whose call the last sample was
	probing        bool   // tryRecover is scheduled or running
	probePrefix    string // the key prefix in use, because an ACL may allow no other
	takenElsewhere int    // leases that the last resync found taken
	localGrants    int    // since the last log line
	lastLog        time.Time
	drainWatchers  map[*func(turn string)]struct{}
	resync         *resyncRun    // from a successful probe until the breaker closes or opens again
	awaitedProbe   chan struct{} // if not nil, calls wait until it is closed: see resumeLocked

	// gobreaker calls ReadyToTrip under its own mutex and ours. These fields let the user's
	// function run outside of both: see recordFailure.
	counts   gobreaker.Counts // as of the last failure
	mustOpen bool             // the next failure opens the breaker
}

// breakerState returns the state of the node's breaker.
func (n *node) breakerState() gobreaker.State { return gobreaker.State(n.state.Load()) }

// breakerOpen reports whether the breaker is open or half-open.
func (n *node) breakerOpen() bool { return n.breakerState() != gobreaker.StateClosed }

// servesLocallyLocked reports whether the node's keys are locked in memory. That ends when a resync
// begins, because the resync would miss a later local grant. It resumes only if the resync fails.
func (n *node) servesLocallyLocked() bool { return n.breakerOpen() && !n.isResyncingLocked() }

func (n *node) servesLocally() bool {
	n.backend.mu.Lock()
	defer n.backend.mu.Unlock()
	return n.servesLocallyLocked()
}

// nodeLocked returns the named node, which it creates on first use.
func (b *Backend) nodeLocked(name string) *node {
	if n := b.nodes[name]; n != nil {
		return n
	}

	n := &node{
		backend:       b,
		name:          name,
		writeBacks:    newWriteBackLimit(),
		changedAt:     time.Now(),
		drainWatchers: map[*func(string)]struct{}{},
	}
	settings := b.settings.breaker
	settings.IsSuccessful, settings.IsExcluded = nil, nil // classify applies them
	settings.OnStateChange = n.stateChangedLocked
	settings.ReadyToTrip = func(counts gobreaker.Counts) bool {
		n.counts = counts
		return n.mustOpen
	}
	n.breaker = gobreaker.NewTwoStepCircuitBreaker[struct{}](settings)

	b.nodes[name] = n
	b.notifyLocked(n.eventLocked("", gobreaker.StateClosed))
	return n
}

// lockNode locks b.mu and returns the node that serves key.
func (b *Backend) lockNode(key driver.Key) *node {
	name := b.Node(key)
	b.mu.Lock()
	n := b.nodeLocked(name)
	n.probePrefix = key.Prefix
	return n
}

// resumeLocked records that the backend is in use. Probing stops when the last engine is closed.
// The node may have recovered since, so calls wait for a new probe instead of being served locally.
func (n *node) resumeLocked() {
	n.backend.closed = false
	if n.breakerOpen() && !n.probing {
		n.awaitedProbe = make(chan struct{})
		n.scheduleProbeLocked(0)
	}
}

// lockSyncedNode is like lockNode, but first waits until a recovering node knows this process's
// holds of key. If that takes longer than timeout it returns nil, and b.mu is not locked.
func (b *Backend) lockSyncedNode(key driver.Key, timeout time.Duration) *node {
	n := b.lockNode(key)
	n.resumeLocked()

	var expired <-chan time.Time
	for {
		pending := n.pendingRecoveryLocked(key)
		if pending == nil {
			return n
		}
		b.mu.Unlock()

		if expired == nil {
			expired = time.After(timeout)
		}
		select {
		case <-pending:
			n = b.lockNode(key) // the key may have moved to another node
		case <-expired:
			return nil
		}
	}
}

// stateChangedLocked is called by the breaker on each transition.
func (n *node) stateChangedLocked(breakerName string, from, to gobreaker.State) {
	b := n.backend
	n.state.Store(int64(to))
	b.notifyLocked(n.eventLocked(from.String(), to))
	if fn := b.settings.breaker.OnStateChange; fn != nil {
		b.stateChanges.add(func() {
			b.guard.Call("OnStateChange", func() { fn(strings.TrimSpace(breakerName+" "+n.name), from, to) })
		})
	}

	switch {
	case from == gobreaker.StateClosed:
		n.changedAt = time.Now()
		n.logOutageLocked()
		n.scheduleDrainEnd()
		n.scheduleProbeLocked(b.settings.breaker.Timeout)
	case to == gobreaker.StateClosed:
		n.changedAt = time.Now()
		n.logRecoveryLocked()
	}
}
