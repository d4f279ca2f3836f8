package fallback

import (
	"errors"
	"time"

	"github.com/sony/gobreaker/v2"

	"github.com/latchkit/latchkit/core/driver"
)

// sampleWindow is the time within which equal outcomes count as one sample, because one short
// glitch fails many calls at once.
const sampleWindow = 100 * time.Millisecond

// failureClass is what an ErrUnavailable says about the server.
type failureClass uint8

const (
	serverDown     failureClass = iota
	inconclusive                // the backend does not know whether the server is down
	excludedByUser              // an outage that IsExcluded says not to count
	acceptedByUser              // an outage that IsSuccessful says to count as a success
)

// classify returns what err, an ErrUnavailable from a call for h, says about the server. It runs
// user code, so b.mu must not be held.
func (b *Backend) classify(h driver.Hold, err error) failureClass {
	// A custom backend may report missing replicas as a plain ErrUnavailable.
	mayLackReplicas := h.Replicas > 0 && !errors.Is(err, driver.ErrUnsent)
	var quarantine *driver.QuarantineError

	switch {
	case !driver.IsOutage(err), mayLackReplicas, errors.As(err, &quarantine):
		return inconclusive
	case b.matches("IsExcluded", b.settings.breaker.IsExcluded, err):
		return excludedByUser
	case b.matches("IsSuccessful", b.settings.breaker.IsSuccessful, err):
		return acceptedByUser
	}
	return serverDown
}

// matches calls one of the user's predicates. One that is nil or panics does not match.
func (b *Backend) matches(name string, predicate func(error) bool, err error) (match bool) {
	if predicate != nil {
		b.guard.Call(name, func() { match = predicate(err) })
	}
	return match
}

// readyToTrip calls the user's ReadyToTrip. If that panics, the default rule decides.
func (b *Backend) readyToTrip(counts gobreaker.Counts) bool {
	trip := defaultReadyToTrip(counts)
	b.guard.Call("ReadyToTrip", func() { trip = b.settings.breaker.ReadyToTrip(counts) })
	return trip
}

// recordFailure reports an ErrUnavailable from a remote call for h to the breaker. It returns err,
// marked as inconclusive unless it counts as an outage. It runs user code, so b.mu must not be held.
func (n *node) recordFailure(sent time.Time, h driver.Hold, err error) error {
	b := n.backend
	switch b.classify(h, err) {
	case inconclusive, excludedByUser:
		return driver.Inconclusive(err)
	case acceptedByUser:
		b.mu.Lock()
		defer b.mu.Unlock()
		n.sampleLocked(sent, nil)
		return driver.Inconclusive(err)
	case serverDown:
	}

	b.mu.Lock()
	counted := n.sampleLocked(sent, err)
	if counted {
		n.lastOwner = h.Owner
	}
	counts := n.counts
	b.mu.Unlock()

	if counted && b.readyToTrip(counts) {
		n.openBreaker(sent, err)
	}
	return err
}

// recordLongRefusal counts err, a refused connection that ends a call which began at start, until
// the node has defaultFailures failures in a row. A client that dials five times takes up to 1.7 s
// for each failure, so retryWindow has no room for that many attempts. It runs user code, so b.mu
// must not be held.
func (n *node) recordLongRefusal(start time.Time, err error) {
	b := n.backend
	b.mu.Lock()
	if n.lastFailure == nil || n.isOutdatedLocked(start) {
		b.mu.Unlock()
		return
	}
	for failures := n.counts.ConsecutiveFailures; failures < defaultFailures; failures++ {
		n.reportLocked(err)
	}
	counts := n.counts
	b.mu.Unlock()

	// Every caller decides, so that none gives up while another is about to open the breaker.
	if b.readyToTrip(counts) {
		n.openBreaker(start, err)
	}
}

// openBreaker opens the breaker because of err, unless a sample since then was a success or the
// breaker has changed its state.
func (n *node) openBreaker(sent time.Time, err error) {
	n.backend.mu.Lock()
	defer n.backend.mu.Unlock()
	if n.isOutdatedLocked(sent) || n.lastFailure == nil {
		return
	}

	n.mustOpen = true
	n.reportLocked(err)
	n.mustOpen = false
}

// recordReplyLocked reports to the breaker that the server replied, with err or without an error.
func (n *node) recordReplyLocked(sent time.Time, err error) {
	// A server that is out of memory still refuses held keys, so a refusal soon after a failure is
	// no success. The call that failed retries within this time and settles the matter.
	justFailed := n.lastFailure != nil && time.Since(n.lastSample) < 3*sampleWindow
	if justFailed && errors.Is(err, driver.ErrNotAcquired) {
		return
	}
	n.sampleLocked(sent, nil)
}

// sampleLocked records a failure, or a success if failure is nil. It reports whether that counted
// as a new sample.
func (n *node) sampleLocked(sent time.Time, failure error) bool {
	now := time.Now()
	repeatsLast := (failure == nil) == (n.lastFailure == nil) && now.Sub(n.lastSample) < sampleWindow
	if repeatsLast || n.isOutdatedLocked(sent) {
		return false
	}

	n.lastSample, n.lastFailure = now, failure
	n.reportLocked(failure)
	return true
}

// isOutdatedLocked reports whether the breaker has opened since a call was sent.
func (n *node) isOutdatedLocked(sent time.Time) bool {
	return n.breakerOpen() || sent.Before(n.changedAt)
}

func (n *node) reportLocked(failure error) {
	if done, refused := n.breaker.Allow(); refused == nil {
		done(failure)
	}
}
