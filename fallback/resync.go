package fallback

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

const (
	// resyncBatch is how many keys a resync writes at once. It is large because other processes
	// can take a key until it is written: in batches of 64, 50,000 leases take 44 s at a round-trip
	// time of 25 ms.
	resyncBatch = 1024
	// smallResyncBatch is used after a failed resync, which may have overloaded the backend.
	smallResyncBatch = 64
	// resyncRetryDelay is the time between attempts at a key that a resync had to skip.
	resyncRetryDelay = time.Second
)

// resyncRun is one attempt to write this process's holds and pending releases to a node that has
// recovered. It writes each key once, and calls for a key wait until it has. So nothing that it
// sends can overtake a newer call. Its fields are guarded by the backend's mutex.
type resyncRun struct {
	// pending has the keys that are not written yet. A key's channel is nil until its write begins,
	// and is closed when that ends.
	pending map[string]chan struct{}
	err     error // the first outage, which fails the run
}

func (n *node) isResyncingLocked() bool { return n.resync != nil && n.resync.err == nil }

// resyncLocked runs a resync, and returns an error if the node is down again. It unlocks the
// backend's mutex while it waits.
func (n *node) resyncLocked() error {
	b := n.backend
	keys := b.holds.keysWithLocksFirst() // a lease must not wait for the write-back of a long outage
	run := &resyncRun{pending: make(map[string]chan struct{}, len(keys))}
	for _, key := range keys {
		run.pending[key] = nil
	}
	n.resync, n.takenElsewhere = run, 0

	batchSize := resyncBatch
	if n.lastResyncFailed {
		batchSize = smallResyncBatch
	}
	for batch := range slices.Chunk(keys, batchSize) {
		var writes []<-chan struct{}
		for _, key := range batch {
			if done := n.startKeyResyncLocked(key); done != nil {
				writes = append(writes, done)
			}
		}

		b.mu.Unlock()
		for _, done := range writes {
			<-done
		}
		b.mu.Lock()
		if run.err != nil {
			break
		}
	}

	n.lastResyncFailed = run.err != nil
	if run.err == nil {
		b.forgetStoredLocked(n)
	}
	return run.err
}

// startKeyResyncLocked begins the current run's write of key, unless that has begun. It returns a
// channel that is closed when the write ends, or nil if there is nothing to wait for.
func (n *node) startKeyResyncLocked(key string) <-chan struct{} {
	run := n.resync
	done, isPending := run.pending[key]
	if !isPending || done != nil {
		return done
	}

	done = make(chan struct{})
	run.pending[key] = done
	go func() {
		defer close(done)
		err := n.resyncKey(key)

		n.backend.mu.Lock()
		defer n.backend.mu.Unlock()
		delete(run.pending, key)
		run.err = cmp.Or(run.err, err)
	}()
	return done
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
		if n.breakerOpen() { // the node may have lost its data in the outage
			own.completionStored = false
			if own.state == stored {
				b.holds.setState(own, uncertain)
			}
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

// resyncHold sends the completion or release of an ended hold, or stores a live one. own is a copy.
func (n *node) resyncHold(own *hold) error {
	b, ctx := n.backend, context.Background()
	own.Replicas = 0 // calls for the key are waiting

	if own.isCompleted() {
		return n.resyncCompletion(own)
	}
	if own.hasEnded() {
		_, err := b.releaseRemote(ctx, n, own.Hold, own.after, true)
		return err
	}

	own.TTL = own.remaining()
	_, err := b.extendRemote(ctx, n, own.Hold)
	if isPermanentRefusal(err) {
		// Other processes can take the key from now on, so the lease cannot continue.
		b.mu.Lock()
		b.loseLocked(own.Hold, err)
		b.mu.Unlock()
	}
	return err
}

// resyncCompletion sends a completion once, and returns an error only if the node is down. The
// engine repeats what is not stored, so the resync must not retry it too.
func (n *node) resyncCompletion(own *hold) error {
	size := len(own.after.Result)
	_, err := n.backend.writeBack(context.Background(), n, own.Hold, size, true)

	wasSent := err != driver.ErrLater
	if wasSent && driver.IsOutage(err) && size <= largeResult {
		return err
	}
	return nil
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
