package core

import (
	"context"

	"github.com/latchkit/latchkit/internal/keptkey"
)

// withScope returns a cancelable child of parent that carries s. It calls methods of parent, which
// may be user code, so Locks.mu must not be held. The cancel function calls none, so the engine can
// end a lease's context under the mutex, before the next holder starts.
func withScope(parent context.Context, s *scope) (context.Context, context.CancelCauseFunc) {
	c := &scopeContext{Context: parent, scope: s, done: parent.Done()}
	if c.done != nil {
		c.cancelParent = parent.Value(cancelParentKey)
	}
	return context.WithCancelCause(c)
}

// scopeContext stands between the user's context and a lease's. To unregister a canceled context,
// package context asks its parent for Done and for the value of cancelParentKey. A scopeContext
// returns both from memory.
type scopeContext struct {
	context.Context
	scope        *scope
	done         <-chan struct{}
	cancelParent any
}

func (c *scopeContext) Done() <-chan struct{} { return c.done }

func (c *scopeContext) Value(key any) any {
	switch key {
	case scopeKey{}, keptkey.ContextKey{}:
		return c.scope
	case cancelParentKey:
		return c.cancelParent
	default:
		return c.Context.Value(key)
	}
}

// cancelParentKey is the key by which package context finds the nearest cancelable ancestor. It is
// not exported, so it is learned from a lookup that [context.Cause] makes. If a version of Go makes
// none, the key is nil and cancellation still works, by asking the user's context.
var cancelParentKey = func() any {
	probe := &keyProbe{Context: context.Background()}
	_ = context.Cause(probe)
	return probe.key
}()

// keyProbe is an ended context that records the key of the latest lookup.
type keyProbe struct {
	context.Context
	key any
}

func (p *keyProbe) Err() error { return context.Canceled }

func (p *keyProbe) Value(key any) any {
	p.key = key
	return nil
}

// FromContext returns the innermost lease whose context is ctx or an ancestor of it. The lease may
// have ended.
//
// With two lock middlewares it returns only the inner one's lease, and under [AcquireAll] only the
// last key's. Each key that protects data needs its own call of sqllock.Fence, in the order of
// [MultiLease.Leases].
func FromContext(ctx context.Context) (*Lease, bool) {
	for s := scopeOf(ctx); s != nil; s = s.outer {
		if s.lease != nil {
			return s.lease, true
		}
	}
	return nil, false
}
