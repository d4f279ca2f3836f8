package fallback

import (
	"context"
	"errors"
	"slices"

	"github.com/latchkit/latchkit/core/driver"
)

// inspectable is a backend whose remote backend is a [driver.Inspector].
type inspectable struct {
	*backend
	driver.Inspector
}

// ForceRelease implements [driver.Inspector]. It frees the key in this process even if the wrapped
// backend is unavailable.
func (b inspectable) ForceRelease(ctx context.Context, key driver.Key) error {
	b.mu.Lock()
	forced := slices.Clone(b.holds[key.String()])
	b.mu.Unlock()

	err := b.Inspector.ForceRelease(ctx, key)
	if err != nil && !errors.Is(err, driver.ErrUnavailable) {
		return err // it was refused, so the holders keep the key
	}

	// The holders must know before anyone else in this process can take the key.
	b.mu.Lock()
	for _, own := range forced {
		b.notifyLocked(driver.Lost{Key: own.Key, Owner: own.Owner, Reason: reasonForced, Err: driver.ErrGone})
	}
	b.mu.Unlock()
	b.engineEvents.flush()

	b.mu.Lock()
	defer b.mu.Unlock()
	for _, own := range forced {
		b.freeLocked(own)

		// The engine of a live hold releases it remotely. For an ended hold nobody else will.
		if err != nil && own.hasEnded() {
			b.queueReleaseLocked(own.node, own.Hold, driver.After{})
		}
	}
	return err
}
