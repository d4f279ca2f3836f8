// Package keptkey lets a middleware tell the engine that it will complete a lease's key, for replay
// or a cooldown. The engine refuses to transfer such a lease, because the result would be lost.
package keptkey

import "context"

// ContextKey is the key under which a lease's context has its [Marker].
type ContextKey struct{}

// Marker marks one lease.
type Marker interface{ MarkKept() }

// Mark marks the lease whose context is leaseCtx.
func Mark(leaseCtx context.Context) {
	if marker, ok := leaseCtx.Value(ContextKey{}).(Marker); ok {
		marker.MarkKept()
	}
}
