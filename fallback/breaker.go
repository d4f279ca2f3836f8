package fallback

import (
	"errors"
	"strings"
	"sync/atomic"
	"time"

	"github.com/sony/gobreaker/v2"

	"github.com/latchkit/latchkit/core/driver"
)

// node is one server of the remote backend, with its circuit breaker.
type node struct {
	backend *backend
	name    string
	breaker *gobreaker.TwoStepCircuitBreaker[struct{}] // called only with backend.mu held
	state   atomic.Int64                               // the breaker's state, readable without a lock

	lastResyncFailed bool // used only by tryRecover, which never runs concurrently with itself

	// Guarded by backend.mu.
	changedAt      time.Time // when the breaker last left or entered the closed state
	lastSample     time.Time
	lastFailure    error  // nil if the last sample was a success
	lastOwner      string // whose call the last sample was
	probing        bool   // tryRecover is scheduled or running
	resyncing      bool   // new calls wait until the node knows this process's holds
	probePrefix    string // the key prefix in use, because an ACL may allow no other
	takenElsewhere int    // leases that the last resync found taken
	localGrants    int    // since the last log line
	lastLog        time.Time
}

// breakerState returns the state of the node's breaker.
func (n *node) breakerState() gobreaker.State { return gobreaker.State(n.state.Load()) }

// breakerOpen reports whether the node's keys are served locally. That includes the half-open state.
func (n *node) breakerOpen() bool { return n.breakerState() != gobreaker.StateClosed }

// nodeLocked returns the named node, which it creates on first use.
func (b *backend) nodeLocked(name string) *node {
	if n := b.nodes[name]; n != nil {
		return n
	}

	n := &node{backend: b, name: name, changedAt: time.Now()}
	settings := b.settings.breaker
	settings.OnStateChange = n.stateChangedLocked
	n.breaker = gobreaker.NewTwoStepCircuitBreaker[struct{}](settings)

	b.nodes[name] = n
	b.notifyLocked(n.eventLocked("", gobreaker.StateClosed))
	return n
}

// lockNode locks b.mu and returns the node that serves key.
func (b *backend) lockNode(key driver.Key) *node {
	name := b.Node(key)
	b.mu.Lock()
	b.closed = false
	n := b.nodeLocked(name)
	n.probePrefix = key.Prefix

	// Probing stops when the last engine is closed. The node may have recovered since, so calls
	// wait for a new probe instead of being served locally.
	if n.breakerOpen() && !n.probing {
		n.resyncing = true
		n.scheduleProbeLocked(0)
	}
	return n
}

// lockSyncedNode is like lockNode, but waits while the node is resyncing.
func (b *backend) lockSyncedNode(key driver.Key) *node {
	for {
		n := b.lockNode(key)
		if !n.resyncing {
			return n
		}
		b.resynced.Wait()
		b.mu.Unlock() // the key may have moved to another node
	}
}

// sampleWindow is the time within which equal outcomes count as one sample, because one short
// glitch fails many calls at once.
const sampleWindow = 100 * time.Millisecond

// sampleLocked reports the outcome of a remote call for h to the breaker.
func (n *node) sampleLocked(sent time.Time, h driver.Hold, err error) {
	now := time.Now()
	sinceLast := now.Sub(n.lastSample)

	// A server that is out of memory still refuses held keys, so a refusal soon after a failure is
	// no success. The call that failed retries within this time and settles the matter.
	if errors.Is(err, driver.ErrNotAcquired) && n.lastFailure != nil && sinceLast < 3*sampleWindow {
		return
	}
	if !errors.Is(err, driver.ErrUnavailable) {
		err = nil
	}

	outdated := n.breakerOpen() || sent.Before(n.changedAt)
	repeatsLast := (err == nil) == (n.lastFailure == nil) && sinceLast < sampleWindow
	if outdated || repeatsLast || isExcused(h, err) {
		return
	}

	n.lastSample, n.lastFailure, n.lastOwner = now, err, h.Owner
	if done, refused := n.breaker.Allow(); refused == nil {
		done(err)
	}
}

// isExcused reports whether err is no evidence of an outage: h's replicas are behind, a Cluster
// slot is migrating, or RedLock nodes are in quarantine.
func isExcused(h driver.Hold, err error) bool {
	if err == nil {
		return false
	}
	var quarantine *driver.QuarantineError
	mayLackReplicas := h.Replicas > 0 && !errors.Is(err, driver.ErrUnsent)
	return mayLackReplicas || isSlotMigrating(err) || errors.As(err, &quarantine)
}

func isSlotMigrating(err error) bool { return err != nil && strings.Contains(err.Error(), "TRYAGAIN") }

// stateChangedLocked is called by the breaker on each transition.
func (n *node) stateChangedLocked(breakerName string, from, to gobreaker.State) {
	b := n.backend
	n.state.Store(int64(to))
	b.notifyLocked(n.eventLocked(from.String(), to))
	if fn := b.settings.breaker.OnStateChange; fn != nil {
		b.userCalls.add(func() { fn(strings.TrimSpace(breakerName+" "+n.name), from, to) })
	}

	switch {
	case from == gobreaker.StateClosed:
		n.changedAt = time.Now()
		n.logOutageLocked()
		n.scheduleProbeLocked(b.settings.breaker.Timeout)
	case to == gobreaker.StateClosed:
		n.changedAt = time.Now()
		n.logRecoveryLocked()
	}
}
