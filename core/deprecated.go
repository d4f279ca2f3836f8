package core

import "github.com/latchkit/latchkit/core/internal/redlock"

// This file keeps the names that programs written against earlier releases use.

// WithDurableNodes has no effect. A [RedLock] cannot verify that a restarted node kept every write,
// so it quarantines the node for the maximum TTL whatever its persistence settings are.
//
// Deprecated: Remove the option. Use [WithMaxTTL] to shorten the quarantine.
func WithDurableNodes() RedLockOption { return func(*redlock.RedLock) {} }
