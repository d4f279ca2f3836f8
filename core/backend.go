package core

import (
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/memory"
)

// These aliases let users work with backends without importing package driver.
type (
	// Backend stores locks: [Redis], [RedLock], [Local], [Timestamp], one of these wrapped in a
	// fallback, or your own.
	Backend = driver.Backend
	// Kind is a lock mode: [Exclusive], [Shared] or [Limited].
	Kind = driver.Kind
	// Info describes the state of a key, as returned by [Locks.Inspect].
	Info = driver.Info
	// Holder describes one holder of a key. It omits the owner token, which is a secret.
	Holder = driver.Holder
	// Waiter describes one caller that waits for a key.
	Waiter = driver.Waiter
	// NodeInfo describes one node of a [RedLock].
	NodeInfo = driver.NodeInfo
	// BreakerEvent reports a state change of a fallback's circuit breaker.
	BreakerEvent = driver.BreakerEvent
)

// The lock modes.
const (
	Exclusive = driver.Exclusive // a mutex, or the write side of a read-write lock
	Shared    = driver.Shared    // the read side of a read-write lock; see WithShared
	Limited   = driver.Limited   // a semaphore; see WithLimit
)

// Local returns a Backend in the memory of this process, for tests and for services with one
// instance. Each call returns an independent backend. Locks that share one exclude each other.
func Local() Backend { return memory.New() }
