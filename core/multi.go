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

// MultiLease is the right to work on several keys at once. All methods may be called concurrently, and on a nil
// MultiLease.
type MultiLease struct {
	leases []*Lease
	ctx    context.Context
	cancel context.CancelCauseFunc
}

// AcquireAll takes a lease on every key, or on none. keys are sorted and taken one after the other, so that callers who name them
// in different orders never wait for each other in a circle; each is taken once however often it is named. No keys at all are an
// ErrInvalidKey. The wait is for all keys together. opts are those of each key.
//
// Errors are those of Acquire, with the key at fault in a *NotAcquiredError. What was taken by then is released, also
// when ctx has ended; a release that fails is the engine's to repeat.
func AcquireAll(ctx context.Context, l Locker, keys []string, opts ...Option) (*MultiLease, error) {
	keys = slices.Compact(slices.Sorted(slices.Values(keys)))
	if len(keys) == 0 {
		return nil, fmt.Errorf("%w: AcquireAll of no keys: allowed is one or more", ErrInvalidKey)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	m := &MultiLease{ctx: ctx, cancel: cancel}
	opts = append(slices.Clip(opts), waitUntil(time.Now()))
	for _, key := range keys {
		// Each lease's context is a child of the one before: so the last ends with any of them.
		lease, err := orNoLocker(l).Acquire(m.ctx, key, opts...)
		if err != nil {
			if cause := context.Cause(m.ctx); errors.Is(cause, ErrLost) {
				err = fmt.Errorf("latchkit: acquire %s: an earlier one of its keys was lost: %w", driver.Quote(key), cause)
			}
			_ = m.Release(ctx) // the engine repeats what fails
			return nil, err
		}
		m.leases = append(m.leases, lease)
		if lease != nil {
			m.ctx = lease.Context()
		}
	}
	context.AfterFunc(m.ctx, func() { cancel(context.Cause(m.ctx)) }) // and all of them with the last
	return m, nil
}

// waitUntil turns the wait of each Acquire into what is left of it, counted from began.
func waitUntil(began time.Time) Option {
	return func(s *settings) {
		if s.wait > 0 && s.wait != Forever {
			s.wait = max(0, s.wait-time.Since(began))
		}
	}
}

// Leases returns the leases in the order of their keys.
func (m *MultiLease) Leases() []*Lease {
	if m == nil {
		return nil
	}
	return slices.Clone(m.leases)
}

// Context returns a child of AcquireAll's context that ends with the first of the leases that ends, whose cause it has:
// losing one loses all. The contexts of the others end then too; their keys stay until Release. An Acquire of any of the
// keys under it is a re-entry.
func (m *MultiLease) Context() context.Context {
	if m == nil {
		return context.Background()
	}
	return m.ctx
}

// Release gives all keys back, and tries each whatever becomes of the others. Its error joins theirs; see Lease.Release.
func (m *MultiLease) Release(ctx context.Context) error {
	if m == nil {
		return nil
	}
	defer m.cancel(ErrReleased)
	errs := make([]error, len(m.leases))
	var wg sync.WaitGroup
	for i, lease := range m.leases { // all at once, so that they share trips
		wg.Go(func() { errs[i] = lease.Release(ctx) })
	}
	wg.Wait()
	return errors.Join(errs...)
}
