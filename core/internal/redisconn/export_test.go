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
