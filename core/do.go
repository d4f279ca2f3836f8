package core

import (
	"context"
	"errors"
)

// Do runs fn under the lock. fn receives the lease's context, which is canceled if the lease is
// lost. Do releases the lock when fn returns or panics, even if ctx has ended.
//
// If Acquire fails, Do returns its error and fn does not run. Otherwise it returns fn's error, joined
// with [ErrLost] if the lease was lost before fn returned, because another holder may then have run
// at the same time. A release that failed to reach the backend is only logged: fn has run, and the
// key is freed by a retry or by its TTL.
func Do(ctx context.Context, l Locker, key string, fn func(ctx context.Context) error, opts ...Option) error {
	lease, err := orNoLocker(l).Acquire(ctx, key, opts...)
	if err != nil {
		return err
	}
	return lease.runAndRelease(ctx, fn)
}

// runAndRelease runs fn under the lease and then releases the lease, unless fn already did.
func (l *Lease) runAndRelease(ctx context.Context, fn func(ctx context.Context) error) (err error) {
	if l == nil || l.hold == nil {
		return fn(ctx) // no lock is needed
	}

	defer func() {
		if releaseErr := l.Release(ctx); errors.Is(releaseErr, ErrLost) {
			err = errors.Join(err, releaseErr)
		}
	}()
	work := l.beginWork()
	defer l.locks.endWork()
	return fn(work)
}

// beginWork returns the lease's context for a function that Close must wait for until endWork, even
// if the function transfers or releases the lease.
func (l *Lease) beginWork() context.Context {
	ctx, cancel := withScope(l.parent, &l.scope)
	l.locks.mu.Lock()
	defer l.locks.unlock()
	l.locks.runningFuncs++
	l.markAwaitedLocked()
	return l.setContextLocked(ctx, cancel)
}

func (locks *Locks) endWork() {
	locks.mu.Lock()
	defer locks.unlock()
	locks.runningFuncs--
	locks.changed.Broadcast()
}
