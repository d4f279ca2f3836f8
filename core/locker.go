package core

import (
	"context"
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
