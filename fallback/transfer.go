package fallback

import (
	"context"
	"errors"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// A transfer involves other processes, so only the remote backend can serve it. A parked hold is
// not tracked: another process releases it, and this one would refuse the key until it expires.

// acquireTransfer acquires a hold that is parked or that resumes a parked one.
func (b *Backend) acquireTransfer(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if h.Parked {
		return b.route(ctx, h, b.acquireParked, refuseTransferLocked)
	}
	return b.route(ctx, h, b.acquireRemote, refuseTransferLocked)
}

func (b *Backend) acquireParked(ctx context.Context, n *node, h driver.Hold) (driver.Grant, error) {
	sent := time.Now()
	grant, err := b.callAcquire(ctx, h)
	if errors.Is(err, driver.ErrUnavailable) {
		err = n.recordFailure(sent, h, err)
	}
	return grant, err
}

func refuseTransferLocked(_ context.Context, n *node, _ driver.Hold) (driver.Grant, error) {
	return driver.Grant{}, n.breakerOpenErrorLocked("a lock cannot be transferred or resumed locally")
}
