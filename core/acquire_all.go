package core

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// MultiLease is the right to work on several keys at once. It is safe for concurrent use, and all
// methods may be called on a nil MultiLease.
type MultiLease struct {
	ctx    context.Context
	cancel context.CancelCauseFunc // cancels the parent of all the leases' contexts

	// mu guards the leases, which reentrancy reads through the context while AcquireAll adds to them.
	// It may be taken while Locks.mu is held.
	mu     sync.Mutex
	leases []*Lease
	byKey  map[string][]*Lease // a wrapping Locker may map several keys to one
}

// AcquireAll takes a lease on every key, or on none. It sorts the keys, drops duplicates and takes
// them one by one, so callers that list them in different orders cannot deadlock. Two callers do wait
// for each other if each already holds one of the keys, as under a middleware's lock. opts apply to
// each key, except that [WithWait] limits the total wait.
//
// Each key needs its own call of sqllock.Fence, in the order of [MultiLease.Leases], because another
// order can deadlock. [FromContext] returns only the lease on the last key.
//
// The errors are those of [Locks.Acquire]; a [*NotAcquiredError] names the key that was busy. If an
// earlier lease ends while a later key is awaited, the error is that lease's [ErrLost] or
// [ErrMaxHold]. An empty list is [ErrInvalidKey]. After an error the leases already taken are
// released, even if ctx has ended.
func AcquireAll(ctx context.Context, l Locker, keys []string, opts ...Option) (*MultiLease, error) {
	keys = slices.Compact(slices.Sorted(slices.Values(keys)))
	if len(keys) == 0 {
		return nil, fmt.Errorf("%w: AcquireAll needs at least one key", ErrInvalidKey)
	}
	opts = append(slices.Clip(opts), waitSince(time.Now()))

	// All leases are children of one context, through which each finds the others. Nesting them
	// instead would make every context lookup as slow as the list of keys is long.
	m := &MultiLease{byKey: make(map[string][]*Lease, len(keys))}
	groupCtx, cancel := withScope(ctx, &scope{group: m, outer: scopeOf(ctx)})
	m.ctx, m.cancel = groupCtx, cancel

	var innermost *Lease
	for _, key := range keys {
		lease, err := orNoLocker(l).Acquire(groupCtx, key, opts...)
		if err != nil {
			// Acquire saw only a canceled context, which would hide the real cause.
			if cause := context.Cause(groupCtx); isAny(cause, ErrLost, ErrMaxHold, ErrClosed) {
				err = fmt.Errorf("latchkit: acquire %s: an earlier lease has ended: %w", driver.Quote(key), cause)
			}
			_ = m.Release(ctx) // the engine retries a failed release
			return nil, err
		}

		m.add(lease)
		if lease != nil && lease.hold != nil {
			lease.cancelOnEnd(cancel)
			innermost = lease
		}
	}

	if innermost != nil {
		m.ctx = innermost.Context()
	}
	return m, nil
}

// waitSince returns an Option that deducts the time since began from the wait.
func waitSince(began time.Time) Option {
	return func(s *settings) {
		if s.wait > 0 && s.wait != Forever {
			s.wait = max(0, s.wait-time.Since(began))
		}
	}
}

func (m *MultiLease) add(lease *Lease) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.leases = append(m.leases, lease)
	m.byKey[lease.Key()] = append(m.byKey[lease.Key()], lease)
}

// leasesOn returns the leases on key, or all of them for anyKey. The caller must not change them.
func (m *MultiLease) leasesOn(key string) []*Lease {
	m.mu.Lock()
	defer m.mu.Unlock()
	if key == anyKey {
		return m.leases
	}
	return m.byKey[key]
}

// cancelOnEnd calls cancel when the lease ends. Unlike [context.AfterFunc] it does so before the
// next holder can start.
func (l *Lease) cancelOnEnd(cancel context.CancelCauseFunc) {
	l.locks.mu.Lock()
	defer l.locks.unlock()
	l.cancelGroup = cancel
	if l.cause != nil {
		cancel(l.cause)
	}
}

// Leases returns the leases in the order of their keys. Pass every key to [AcquireAll], and lock none
// of them in a middleware.
func (m *MultiLease) Leases() []*Lease {
	if m == nil {
		return nil
	}
	return slices.Clone(m.leasesOn(anyKey))
}

// Context returns a child of AcquireAll's context that is canceled as soon as any of the leases
// ends, with that lease's cause. The contexts of the other leases are then canceled too, but their
// keys stay locked until Release. Under this context, an Acquire of any of the keys on the same
// engine is reentrant.
func (m *MultiLease) Context() context.Context {
	if m == nil {
		return context.Background()
	}
	return m.ctx
}

// Release releases all leases, even if some fail, and returns their errors joined. See
// [Lease.Release].
func (m *MultiLease) Release(ctx context.Context) error {
	if m == nil {
		return nil
	}
	defer m.cancel(ErrReleased)

	leases := m.leasesOn(anyKey)
	errs := make([]error, len(leases))
	var wg sync.WaitGroup
	for i, lease := range leases { // concurrently, so that the calls share round trips
		wg.Go(func() { errs[i] = lease.Release(ctx) })
	}
	wg.Wait()
	return errors.Join(errs...)
}
