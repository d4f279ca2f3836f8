package redlock

import (
	"context"
	"errors"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// Extend implements [driver.Backend]. Once a majority has confirmed the hold, nodes that lack it
// get it back. So a hold survives a rolling restart, but does not return once its majority is gone.
func (r *RedLock) Extend(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if err := r.checkSupported(h); err != nil {
		return driver.Grant{}, err
	}
	return driver.Grant{Fence: h.Fence}, r.extend(ctx, withSignature(h), callDeadline())
}

func (r *RedLock) extend(ctx context.Context, h driver.Hold, deadline time.Time) error {
	r.startProbe(probeInterval)
	h.Turn = ""

	confirmed, decided := false, make(chan struct{})
	b := r.broadcast(h.Owner, r.timeoutFor(h, deadline), func(n *nodeState) (result reply) {
		result.grant, result.err = n.Extend(ctx, h)
		if errors.Is(result.err, driver.ErrLost) {
			// This is not a followUp, because the repair must run before a release that is queued
			// in the meantime. After it, nothing would remove the hold again.
			result.then = func() {
				<-decided
				if confirmed {
					r.repair(ctx, n, h, h.Fence)
				}
			}
		}
		return result
	})

	_, _, err := b.awaitMajority()
	confirmed = err == nil
	close(decided)
	return err
}
