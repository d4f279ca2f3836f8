package fallback

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

const (
	probeKeyPrefix = "latchkit~probe:"
	// maxProbeKeys bounds the search for a probe key that a given Cluster node serves.
	maxProbeKeys = 4096

	// resyncBatch is how many keys a resync writes at once. It is large because all other calls
	// wait: in batches of 64, 50,000 leases take 44 s at a round-trip time of 25 ms.
	resyncBatch = 1024
	// smallResyncBatch is used after a failed resync, which may have overloaded the backend.
	smallResyncBatch = 64
	// resyncRetryDelay is the time between attempts at a key that a resync had to skip.
	resyncRetryDelay = time.Second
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
		if err = n.probe(prefix); err == nil {
			err = n.resync()
			n.lastResyncFailed = err != nil
		}
		b.mu.Lock()

		n.lastFailure = err
		done(err)
	}
	n.resyncing = false
	b.resynced.Broadcast()

	inUse := !b.closed || b.openEngines > 0 || b.holds.live > 0
	n.probing = n.breakerOpen() && inUse
	if n.probing {
		n.logOngoingOutageLocked()
		n.scheduleProbeLocked(b.settings.breaker.Timeout)
	}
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

		_, err := b.remote.Acquire(ctx, h)
		switch {
		case errors.Is(err, driver.ErrInvalidOption) && h.TTL > core.MinTTL:
			// A RedLock rejects a TTL above its maximum without calling a node. Shorten it in small
			// steps, because the RedLock derives its node timeout from the TTL.
			h.TTL -= h.TTL / 16
			continue
		case n.staysOpenAfter(h, err):
			return err
		}

		_, _ = b.remote.Release(ctx, h, driver.After{})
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

// resync writes this process's holds and pending releases to a node that has recovered.
func (n *node) resync() error {
	b := n.backend
	b.mu.Lock()
	n.takenElsewhere, n.resyncing = 0, true
	keys := slices.Collect(maps.Keys(b.holds.byKey))
	b.mu.Unlock()

	batchSize := resyncBatch
	if n.lastResyncFailed {
		batchSize = smallResyncBatch
	}
	for batch := range slices.Chunk(keys, batchSize) {
		errs := make([]error, len(batch))
		var wg sync.WaitGroup
		for i, key := range batch {
			wg.Go(func() { errs[i] = n.resyncKey(key) })
		}
		wg.Wait()

		if err := cmp.Or(errs...); err != nil {
			return err
		}
	}
	return nil
}

// resyncKey writes the holds of one key to the node. It returns an error if the node is down.
func (n *node) resyncKey(key string) error {
	for _, own := range n.unsyncedHolds(key) {
		err := n.resyncHold(&own)
		if driver.IsOutage(err) {
			return err
		}
		if errors.Is(err, driver.ErrUnavailable) {
			// One key, such as one in a migrating slot, is no reason to keep the breaker open.
			n.resyncKeyLater(key, resyncRetryDelay)
			return nil
		}
	}
	return nil
}

// unsyncedHolds returns copies of the holds of key that the node must learn about. Ended holds
// come first, because they may block the live ones; plain releases come before completions.
func (n *node) unsyncedHolds(key string) []hold {
	b := n.backend
	b.mu.Lock()
	defer b.mu.Unlock()

	var ended, live []hold
	for own := range b.holds.of(key) {
		if own.node != n {
			continue
		}
		if own.state == stored && n.breakerOpen() {
			b.holds.setState(own, uncertain) // the node may have lost its data in the outage
		}

		switch {
		case own.hasEnded():
			ended = append(ended, *own)
		case !own.isSynced():
			live = append(live, *own)
		}
	}

	slices.SortStableFunc(ended, func(x, y hold) int { return cmp.Compare(x.after.Keep, y.after.Keep) })
	return append(ended, live...)
}

// resyncHold sends the release of an ended hold, or stores a live one. own is a copy.
func (n *node) resyncHold(own *hold) error {
	b, ctx := n.backend, context.Background()
	remaining := max(time.Until(own.expires), time.Millisecond)
	own.Replicas = 0 // all other calls are waiting

	if own.hasEnded() {
		own.after.Keep = min(own.after.Keep, remaining)
		_, err := b.releaseRemote(ctx, n, own.Hold, own.after, true)
		if len(own.after.Result) > largeResult {
			return nil // a large result must not fail the resync; the engine repeats it
		}
		return err
	}

	own.TTL = remaining
	_, err := b.extendRemote(ctx, n, own.Hold)
	if isPermanentRefusal(err) {
		// Other processes can take the key from now on, so the lease cannot continue.
		b.mu.Lock()
		b.loseLocked(own.Hold, err)
		b.mu.Unlock()
	}
	return err
}

// isPermanentRefusal reports whether a healthy backend will never accept a hold, for example
// because its TTL exceeds a RedLock's maximum.
func isPermanentRefusal(err error) bool {
	return errors.Is(err, driver.ErrInvalidOption) || errors.Is(err, driver.ErrDenied) || errors.Is(err, driver.ErrConflict)
}

// resyncKeyLater resyncs key after a delay, and repeats that until it succeeds or the breaker
// opens. In that case the next full resync covers the key.
func (n *node) resyncKeyLater(key string, delay time.Duration) {
	time.AfterFunc(delay, func() {
		if n.resyncKey(key) != nil && !n.breakerOpen() {
			n.resyncKeyLater(key, delay)
		}
	})
}
