package fallback

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

const (
	probeKeyPrefix = "latchkit~probe:"
	// maxProbeKeys bounds the search for a probe key that a given Cluster node serves.
	maxProbeKeys = 4096
)

func (n *node) scheduleProbeLocked(delay time.Duration) {
	n.probing = true
	time.AfterFunc(delay+time.Millisecond, n.tryRecover) // the breaker allows nothing before its timeout
}

// tryRecover probes the node. If it is healthy, tryRecover resyncs it and closes the breaker.
// Otherwise it schedules the next probe.
func (n *node) tryRecover() {
	b := n.backend
	b.mu.Lock()
	defer b.mu.Unlock()

	for n.breakerOpen() { // the breaker may need more than one success
		done, err := n.breaker.Allow()
		if err != nil {
			break
		}

		prefix := n.probePrefix
		b.mu.Unlock()
		err = n.probe(prefix)
		b.mu.Lock()
		n.stopAwaitingProbeLocked()
		if err == nil && n.resync == nil {
			err = n.resyncLocked()
		}

		n.lastFailure = err
		if done(err); err != nil {
			break
		}
	}
	n.resync = nil
	n.stopAwaitingProbeLocked()

	inUse := !b.closed || b.openEngines > 0 || b.holds.live > 0
	n.probing = n.breakerOpen() && inUse
	if n.probing {
		n.logOngoingOutageLocked()
		n.scheduleProbeLocked(b.settings.breaker.Timeout)
	}
}

func (n *node) stopAwaitingProbeLocked() {
	if n.awaitedProbe != nil {
		close(n.awaitedProbe)
		n.awaitedProbe = nil
	}
}

// pendingRecoveryLocked returns a channel that a call for key must wait for, or nil. During a
// resync the key is written ahead of the others, so that no call waits for all of them.
func (n *node) pendingRecoveryLocked(key driver.Key) <-chan struct{} {
	if n.isResyncingLocked() {
		return n.startKeyResyncLocked(key.String())
	}
	return n.awaitedProbe
}

// probe takes and releases an unused lock on the node. A ping would not do, because a server that
// is read-only or out of memory replies to everything but new locks.
func (n *node) probe(prefix string) error {
	b, ctx := n.backend, context.Background()
	h := driver.Hold{
		Key:   driver.Key{Prefix: prefix},
		Owner: driver.NewOwner(),
		TTL:   time.Second,
		Since: time.Now(),
		Label: "fallback probe",
	}
	for i := range maxProbeKeys {
		h.Key.Name = probeKeyPrefix + strconv.Itoa(i)
		if b.Node(h.Key) != n.name {
			continue
		}

		_, err := b.callAcquire(ctx, h)
		switch {
		case errors.Is(err, driver.ErrInvalidOption) && h.TTL > core.MinTTL:
			// A RedLock rejects a TTL above its maximum without calling a node. Shorten it in small
			// steps, because the RedLock derives its node timeout from the TTL.
			h.TTL -= h.TTL / 16
			continue
		case n.staysOpenAfter(h, err):
			return err
		}

		_, _ = b.callRelease(ctx, h, driver.After{})
		return nil
	}
	return nil // all its keys have moved to other nodes
}

// staysOpenAfter reports whether a probe for h that returned err leaves the breaker open.
//
// Local locks need evidence of an outage, so errors that are none close the breaker. It takes two
// in a row, because a single one can occur in the middle of an outage, for example in a failover.
func (n *node) staysOpenAfter(h driver.Hold, err error) bool {
	secondInARow := n.lastProbeInconclusive
	n.lastProbeInconclusive = false

	var quarantine *driver.QuarantineError
	if !errors.Is(err, driver.ErrUnavailable) || errors.As(err, &quarantine) {
		return errors.Is(err, driver.ErrClosed) // everything else is a reply
	}

	switch n.backend.classify(h, err) {
	case acceptedByUser:
		return false
	case inconclusive:
		n.lastProbeInconclusive = !secondInARow
		return !secondInARow
	default:
		return true
	}
}
