package fallback

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/latchkit/latchkit/core/driver"
)

// inspector returns the wrapped backend as a [driver.Inspector], or an error if it is none.
func (b *Backend) inspector() (driver.Inspector, error) {
	inspector, ok := b.remote.(driver.Inspector)
	if !ok {
		return nil, fmt.Errorf("%w: the backend %q does not support Inspect and ForceRelease", driver.ErrInvalidOption, b.Name())
	}
	return inspector, nil
}

// Inspect implements [driver.Inspector]. It always queries the wrapped backend, so it does not show
// local locks.
func (b *Backend) Inspect(ctx context.Context, key driver.Key) (driver.Info, error) {
	inspector, err := b.inspector()
	if err != nil {
		return driver.Info{}, err
	}
	return inspector.Inspect(ctx, key)
}

// ForceRelease implements [driver.Inspector]. It frees the key locally even if the wrapped
// backend is unavailable.
func (b *Backend) ForceRelease(ctx context.Context, key driver.Key) error {
	inspector, err := b.inspector()
	if err != nil {
		return err
	}

	b.mu.Lock()
	forced := slices.Collect(b.holds.of(key.String()))
	b.mu.Unlock()

	err = inspector.ForceRelease(ctx, key)
	if err != nil && !errors.Is(err, driver.ErrUnavailable) {
		return err // it was refused, so the holders keep the key
	}

	// The holders must know before anyone else in this process can take the key.
	b.mu.Lock()
	for _, own := range forced {
		b.notifyLocked(driver.Lost{Key: own.Key, Owner: own.Owner, Reason: driver.ReasonForced, Err: driver.ErrGone})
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
