package core_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// A lock is released during a long outage. Its key is free soon afterwards, despite its long TTL.
func TestRelease_RetriedSoonAfterALongOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Bool
		store := core.Local()
		locks := newLocks(t, hookedBackend{store, func(string, driver.Hold) error {
			if down.Load() {
				return core.ErrUnavailable
			}
			return nil
		}})
		lease := acquire(t, locks, "order:42", core.WithTTL(time.Hour))
		down.Store(true)
		wantErr(t, lease.Release(t.Context()), core.ErrUnavailable)
		time.Sleep(10 * time.Minute)
		down.Store(false)
		acquire(t, newLocks(t, store), "order:42", core.WithWait(time.Second))
	})
}
