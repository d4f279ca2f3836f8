package fallback

import (
	"context"
	"errors"
	"slices"

	"github.com/latchkit/latchkit/core/driver"
)

// Name implements driver.Backend: it is the store's.
func (b *backend) Name() string { return b.store.Name() }

// Close implements driver.Backend. After the last engine nobody asks whether a node is back, until it is needed again.
func (b *backend) Close() error {
	b.mu.Lock()
	b.closed, b.open = true, max(b.open-1, 0)
	b.mu.Unlock()
	return b.store.Close()
}

// Check implements driver.Checker.
func (b *backend) Check() error {
	if b.settings.err != nil {
		return b.settings.err
	}
	if c, ok := b.store.(driver.Checker); ok {
		return c.Check()
	}
	return nil
}

// Node implements driver.Sharded, as the store does: a store that is not has one node without a name.
func (b *backend) Node(key driver.Key) string {
	if s, ok := b.store.(driver.Sharded); ok {
		return s.Node(key)
	}
	return ""
}

// inspectable is a backend whose store can tell who holds a key.
type inspectable struct {
	*backend
	driver.Inspector // the store
}

// ForceRelease implements driver.Inspector. The key is free here also when the store is away.
func (b inspectable) ForceRelease(ctx context.Context, key driver.Key) error {
	b.mu.Lock()
	before := slices.Clone(b.holds[key.String()])
	b.mu.Unlock()
	err := b.Inspector.ForceRelease(ctx, key)
	if err != nil && !errors.Is(err, driver.ErrUnavailable) {
		return err // nothing was taken away
	}
	b.mu.Lock()
	for _, own := range before {
		b.tell(driver.Lost{Key: own.Key, Owner: own.Owner, Reason: "forced", Err: driver.ErrGone})
	}
	b.mu.Unlock()
	<-b.engines.add(func() {})
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, own := range before {
		if b.free(own); err != nil && own.over() { // else its engine ends the lease, and then releases it in the store
			b.owe(own.node, own.Hold, driver.After{})
		}
	}
	return err
}
