package redlock

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// health is what the calls to a node have shown about it. It is safe for concurrent use.
type health struct {
	roundTrip atomic.Int64              // the duration of the last probe that succeeded, in nanoseconds
	setupTime atomic.Int64              // that of the first, which usually includes opening a connection
	downAt    atomic.Pointer[time.Time] // when the last call ended, if it met an outage

	// These are reset by any reply.
	missedVote atomic.Bool               // a vote has timed out on the node, so no vote waits for it
	abandoned  atomic.Int64              // calls that ended without waiting for the node
	lateSince  atomic.Pointer[time.Time] // when abandoned reached maxStalledOwners
}

const (
	// maxStalledOwners bounds the calls, and so the goroutines, that wait for a stalled node.
	maxStalledOwners = 32
	// minStallTime is how long a node must lag behind the others to count as stalled.
	minStallTime = 100 * time.Millisecond
	// outageEvidenceTTL is how long an outage counts if no later call has ended. It covers the
	// pause between two attempts at a renewal.
	outageEvidenceTTL = 30 * time.Second
)

// observe records how a call to the node ended.
func (h *health) observe(err error) {
	var quarantine *driver.QuarantineError
	switch {
	case !isUnavailable(err):
		h.recordReply()
	case errors.Is(err, errUnidentified):
		// Nothing was sent.
	case errors.Is(err, ErrForgot), errors.As(err, &quarantine):
		h.recordReply()
	case driver.IsOutage(err):
		now := time.Now()
		h.downAt.Store(&now)
	default:
		h.downAt.Store(nil)
	}
}

func (h *health) recordReply() {
	h.downAt.Store(nil)
	h.missedVote.Store(false)
	h.abandoned.Store(0)
	h.lateSince.Store(nil)
}

// isDown reports whether there is evidence that the node's server is down. A missed node timeout
// is none, because the cause may be in this process, such as an exhausted connection pool.
func (h *health) isDown() bool {
	at := h.downAt.Load()
	return at != nil && time.Since(*at) < outageEvidenceTTL
}

// abandon records that a broadcast ended before the node replied.
func (h *health) abandon() {
	if h.abandoned.Add(1) == maxStalledOwners {
		now := time.Now()
		h.lateSince.Store(&now)
	}
}

// isStalled reports whether many calls have ended without the node, and it has not replied for
// longer than its distance explains. Time alone would not do: a pause of this process would make
// all nodes look stalled at once.
func (h *health) isStalled() bool {
	since := h.lateSince.Load()
	return since != nil && time.Since(*since) > max(minStallTime, 3*time.Duration(h.roundTrip.Load()))
}

// recordProbe records the duration of a probe that succeeded.
func (h *health) recordProbe(took time.Duration) {
	h.roundTrip.Store(int64(took))
	h.setupTime.CompareAndSwap(0, max(int64(took), 1))
}

// coldCallTime estimates how long a call to the node takes if it needs a new connection.
func (h *health) coldCallTime() time.Duration {
	// TCP, TLS, HELLO, SELECT, the client's name, a script that is not cached, and the call itself.
	const roundTrips = 8
	return time.Duration(max(roundTrips*h.roundTrip.Load(), 2*h.setupTime.Load()))
}

// prober is a Node that can check its server on a fresh connection, outside the client's pool.
type prober interface {
	StartProbe()
	// FailsProbe reports whether that connection has failed, or has been silent for timeout.
	FailsProbe(timeout time.Duration) bool
}

// recordMissedVote records that a vote has timed out on the node, and starts to find out why.
func (n *nodeState) recordMissedVote() {
	n.missedVote.Store(true)
	n.checkConnection()
}

// checkConnection starts to probe the node's server on a fresh connection, if the node can do that.
func (n *nodeState) checkConnection() {
	if p, ok := n.Node.(prober); ok {
		p.StartProbe()
	}
}

// failsProbe reports whether the node has missed a vote, and a fresh connection gets no reply in
// the time that its earlier round trips allow. That is evidence of an outage long before a call to
// the node ends. A short WithNodeTimeout does not lower the bar.
func (n *nodeState) failsProbe(nodeTimeout time.Duration) bool {
	distanceIsKnown := n.roundTrip.Load() > 0
	if !n.missedVote.Load() || !distanceIsKnown {
		return false
	}

	p, ok := n.Node.(prober)
	return ok && p.FailsProbe(max(DefaultNodeTimeout, nodeTimeout, n.coldCallTime()))
}

const (
	// maxFixedTimeout caps WithNodeTimeout, so that an Acquire has time for a second round trip.
	maxFixedTimeout = driver.TripLimit / 2
	// callLimit is how long a call of the RedLock waits for its nodes in total.
	callLimit = driver.TripLimit - 100*time.Millisecond
)

// timeout returns how long a broadcast waits for a node. Unless WithNodeTimeout fixes it, it grows
// with the nodes' distance, so that a call can open a connection.
func (r *RedLock) timeout() time.Duration {
	if r.fixedTimeout {
		return min(r.nodeTimeout, maxFixedTimeout)
	}

	timeout := r.nodeTimeout
	for _, n := range r.nodes {
		timeout = max(timeout, n.coldCallTime())
	}
	return min(timeout, callLimit)
}

// timeoutFor returns the timeout of a broadcast that acquires or extends h and must end by
// deadline. It leaves most of the TTL for the work, or for another attempt.
func (r *RedLock) timeoutFor(h driver.Hold, deadline time.Time) time.Duration {
	timeout := r.timeout()

	failing := 0
	for _, n := range r.nodes {
		if n.failsProbe(r.nodeTimeout) {
			failing++
		}
	}
	if r.preventsMajority(failing) {
		// The call is almost certain to fail, and a fallback needs several failures to engage. The
		// first reply from those nodes, even a late one, restores the full timeout.
		timeout /= 5
	}
	return min(timeout, h.TTL/4, time.Until(deadline))
}

// callDeadline returns the deadline of a call that begins now.
func callDeadline() time.Time { return time.Now().Add(callLimit) }
