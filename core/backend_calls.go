package core

import (
	"context"
	"fmt"

	"github.com/latchkit/latchkit/core/driver"
)

// A backend may be, or may call, user code. These methods turn its panic into an error, because a
// call that never returns to the engine would block its key forever.

var errBackendPanic = fmt.Errorf("%w: it panicked; the log has the stack trace", driver.ErrInconclusive)

func (locks *Locks) callAcquire(ctx context.Context, h driver.Hold) (grant driver.Grant, err error) {
	err = errBackendPanic
	locks.guard.Call("Backend.Acquire", func() { grant, err = locks.backend.Acquire(ctx, h) })
	return grant, err
}

func (locks *Locks) callExtend(ctx context.Context, h driver.Hold) (grant driver.Grant, err error) {
	err = errBackendPanic
	locks.guard.Call("Backend.Extend", func() { grant, err = locks.backend.Extend(ctx, h) })
	return grant, err
}

// callRelease ignores the end of ctx, because a lock must be freed anyway.
func (locks *Locks) callRelease(ctx context.Context, h driver.Hold, after driver.After) (others bool, err error) {
	err = errBackendPanic
	locks.guard.Call("Backend.Release", func() { others, err = locks.backend.Release(withoutCancel(ctx), h, after) })
	return others, err
}

func (locks *Locks) callWatch(key driver.Key, wake func(ticket string)) (stop func()) {
	stopWatch := func() {}
	locks.guard.Call("Backend.Watch", func() { stopWatch = locks.backend.Watch(key, wake) })
	return func() { locks.guard.Call("Backend.Watch", stopWatch) }
}

// withoutCancel is [context.WithoutCancel] without the allocation for a context that cannot end.
func withoutCancel(ctx context.Context) context.Context {
	if ctx.Done() == nil {
		return ctx
	}
	return context.WithoutCancel(ctx)
}

// await runs fn with a context that is never canceled. If ctx ends first, await returns ctx's error
// and fn finishes in the background.
func await[T any](ctx context.Context, fn func(ctx context.Context) (T, error)) (T, error) {
	var value T
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		value, err = fn(withoutCancel(ctx))
	}()

	select {
	case <-done:
		return value, err
	case <-ctx.Done():
		var zero T
		return zero, ctx.Err()
	}
}
