// Package locktest helps to test code that uses locks, and to test a custom [core.Backend].
//
// [New] returns an in-memory engine for unit tests. [Lose] and [NewDegraded] produce the states
// that a service must handle but that are hard to provoke with a real Redis.
//
// [Run] is the conformance suite that every backend of latchkit passes. A custom backend should
// pass core/driver/drivertest first, and then this suite.
package locktest

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
)

// closeTimeout is how long the end of a test waits for leases to be released.
const closeTimeout = 5 * time.Second

// New returns an engine over [core.Local]. It is closed when the test ends, and the test fails if a
// lease was never released.
func New(t testing.TB, opts ...core.Option) *core.Locks {
	t.Helper()
	return engine(t, core.Local(), opts...)
}

// NewDegraded is like [New], but behaves as an engine with a fallback does during an outage. Its
// leases report [core.Lease.Degraded] and have the fencing token 0, and its breaker is open.
func NewDegraded(t testing.TB, opts ...core.Option) *core.Locks {
	t.Helper()
	return engine(t, newDegraded(), opts...)
}

// Lose makes locks lose its leases on key, with the reason "forced". When it returns, their contexts
// have ended with [core.ErrLost] and the key is free. The key is the one given to Acquire, without
// the engine's prefix.
//
// The test fails if locks holds no lease on key. Lose may be called from any goroutine, such as
// that of a handler.
func Lose(t testing.TB, locks *core.Locks, key string) {
	t.Helper()
	isHeld := func() bool {
		return slices.ContainsFunc(locks.Leases(), func(lease core.HeldLease) bool { return lease.Key == key })
	}
	if !isHeld() {
		t.Errorf("locktest.Lose: the engine holds no lease on %q", key)
		return
	}

	if err := locks.ForceRelease(context.Background(), key); err != nil {
		t.Errorf("locktest.Lose: %v", err)
	}
}

func engine(t testing.TB, b core.Backend, opts ...core.Option) *core.Locks {
	t.Helper()
	locks, err := core.New(b, opts...)
	if err != nil {
		t.Fatalf("core.New: %v", err)
	}

	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
		defer cancel()
		if err := locks.Close(ctx); err != nil && !t.Failed() {
			t.Errorf("locktest: %v", err)
		}
	})
	return locks
}
