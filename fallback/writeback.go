package fallback

import (
	"context"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

const (
	// writeBackSlots is how many completions that no request waits for may be in flight to one node.
	// An outage leaves thousands. Sent together, they make each other time out on a slow server, and
	// are then repeated without end.
	writeBackSlots = 64
	// bytesPerSlot makes a large result take several slots. pglock sends few of those in a statement,
	// so a request's release would wait long behind them, and no lock is granted while it does.
	bytesPerSlot = 8 << 10
	// writeBackTimeout is how long a completion waits for its slots.
	writeBackTimeout = time.Second
)

// isWriteBack reports whether a release is the engine's repeat of a completion.
func isWriteBack(after driver.After) bool { return after.Late && after.Keep > 0 }

// writeBack sends the queued completion of h, whose result has size bytes, for the engine or for a
// resync. It returns [driver.ErrLater] if it has sent nothing, which says nothing about the node.
func (b *Backend) writeBack(ctx context.Context, n *node, h driver.Hold, size int, byResync bool) (others bool, err error) {
	slots := min(1+size/bytesPerSlot, writeBackSlots)
	if !n.writeBacks.acquire(slots) {
		return false, driver.ErrLater
	}
	defer n.writeBacks.release(slots)

	// During the wait the key may have been forced, or the node may have failed again.
	b.mu.Lock()
	own := b.holds.find(h)
	if own == nil || !own.isCompleted() || n.servesLocallyLocked() {
		b.mu.Unlock()
		return false, driver.ErrLater
	}
	after := own.after
	after.Keep = min(after.Keep, own.remaining())
	b.mu.Unlock()

	return b.releaseRemote(ctx, n, h, after, byResync)
}

// writeBackLimit is a weighted semaphore that serves its callers in order.
type writeBackLimit struct {
	// Only the caller that has filled first takes slots, so that two cannot each have half of theirs.
	first chan struct{}
	slots chan struct{} // has an element for each slot that is taken
}

func newWriteBackLimit() writeBackLimit {
	return writeBackLimit{first: make(chan struct{}, 1), slots: make(chan struct{}, writeBackSlots)}
}

// acquire takes n slots, and reports false if it did not get them within writeBackTimeout.
func (l writeBackLimit) acquire(n int) bool {
	timeout := time.After(writeBackTimeout)
	select {
	case l.first <- struct{}{}:
		defer func() { <-l.first }()
	case <-timeout:
		return false
	}

	for taken := range n {
		select {
		case l.slots <- struct{}{}:
		case <-timeout:
			l.release(taken)
			return false
		}
	}
	return true
}

func (l writeBackLimit) release(n int) {
	for range n {
		<-l.slots
	}
}
