package redisconn

import (
	"testing"
	"time"
)

// SetLookupDelay sets lookupDelay for the routers that t creates. t must not be parallel.
func SetLookupDelay(t *testing.T, d time.Duration) {
	previous := lookupDelay
	lookupDelay = d
	t.Cleanup(func() { lookupDelay = previous })
}

// LacksSentinelMaster reports whether rt has a Sentinel client, and does not know the master's address.
func (rt *Router) LacksSentinelMaster() bool {
	if rt.entry == nil || rt.entry.health == nil || rt.entry.health.master == nil {
		return false
	}
	return rt.entry.health.master.addr.Load() == nil
}
