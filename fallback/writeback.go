package fallback

import (
	"context"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

const (
	// maxWriteBacks is how many completions that no request waits for may be in flight to one node.
	// An outage leaves thousands. Sent together, they make each other time out on a slow server, and
	// are then repeated without end.
	maxWriteBacks = 64
	// writeBackTimeout is how long a completion waits to become one of them.
	writeBackTimeout = time.Second
)

// isWriteBack reports whether a release is the engine's repeat of a completion.
func isWriteBack(after driver.After) bool { return after.Late && after.Keep > 0 }

// writeBack sends the queued completion of h, for the engine or for a resync. It returns
// [driver.ErrLater] if it has sent nothing, which says nothing about the node.
func (b *Backend) writeBack(ctx context.Context, n *node, h driver.Hold, byResync bool) (others bool, err error) {
	select {
	case n.writeBacks <- struct{}{}:
		defer func() { <-n.writeBacks }()
	case <-time.After(writeBackTimeout):
		return false, driver.ErrLater
	}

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
