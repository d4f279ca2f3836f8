package core

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
)

// Locker is the interface through which adapters and helpers take locks. [*Locks] implements it.
type Locker interface {
	// Acquire returns a lease on key, or an error of this package.
	Acquire(ctx context.Context, key string, opts ...Option) (*Lease, error)
}

// LockerFunc adapts a function to the [Locker] interface.
type LockerFunc func(ctx context.Context, key string, opts ...Option) (*Lease, error)

// Acquire calls f.
func (f LockerFunc) Acquire(ctx context.Context, key string, opts ...Option) (*Lease, error) {
	return f(ctx, key, opts...)
}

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

// FromContext returns the innermost lease whose context is ctx or an ancestor of it. The lease may
// have ended.
func FromContext(ctx context.Context) (*Lease, bool) {
	for s := scopeOf(ctx); s != nil; s = s.outer {
		if s.lease != nil {
			return s.lease, true
		}
	}
	return nil, false
}

var defaultLocker atomic.Pointer[Locker]

// SetDefault sets the Locker for adapters that have none of their own, starting with the next
// request. nil removes it. It is safe for concurrent use.
func SetDefault(l Locker) { defaultLocker.Store(&l) }

// Default returns the Locker set by [SetDefault], or nil. It is safe for concurrent use.
func Default() Locker {
	if l := defaultLocker.Load(); l != nil {
		return *l
	}
	return nil
}

// orNoLocker returns l, or a Locker that fails with ErrNoLocker if l is nil.
func orNoLocker(l Locker) Locker {
	if l != nil {
		return l
	}
	return LockerFunc(func(context.Context, string, ...Option) (*Lease, error) { return nil, ErrNoLocker })
}

// JoinKey builds an unambiguous key from parts, so that ("a:b", "c") and ("a", "b:c") are different
// keys. It joins the parts with ":" and escapes backslashes and colons inside a part with a
// backslash. Without parts it returns "".
func JoinKey(parts ...string) string {
	escaped := make([]string, len(parts))
	for i, part := range parts {
		escaped[i] = joinEscape.Replace(part)
	}
	return strings.Join(escaped, ":")
}

// The number of unescaped colons gives the number of parts, so empty parts are preserved. The only
// collision is between no parts and one empty part, and Acquire rejects that empty key.
var joinEscape = strings.NewReplacer(`\`, `\\`, `:`, `\:`)
