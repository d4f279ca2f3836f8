package redlock

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// Otherwise waiters would wake each other for ever, because each rollback is announced.
func TestWatch_HungNodesDoNotCountAsFree(t *testing.T) {
	onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
		h := hold("k")
		var calls atomic.Int64
		defer r.Watch(h.Key, func(string) { calls.Add(1) })()
		mustAcquire(t, r, &h)
		nodes[3].stop()
		nodes[4].stop()
		mustRefuse(t, r)
		time.Sleep(2 * driver.TripLimit) // until the calls to the others have timed out
		calls.Store(0)
		_ = nodes[0].memory().ForceRelease(t.Context(), h.Key)
		time.Sleep(maxLatency)
		if n := calls.Load(); n > 0 {
			t.Errorf("one node of five is free, but waiters were woken %d times", n)
		}
		nodes[3].resume()
		nodes[4].resume()
	})
}

// A rollback at a quarantined node frees nothing. Otherwise waiters would wake each other for the
// whole quarantine.
func TestWatch_QuarantinedNodesDoNotCountAsFree(t *testing.T) {
	onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
		for _, n := range nodes[:3] {
			n.loseData()
		}
		var calls atomic.Int64
		defer r.Watch(hold("k").Key, func(string) { calls.Add(1) })()
		var quarantine *driver.QuarantineError
		for err := attempt(r); !errors.As(err, &quarantine); err = attempt(r) {
			time.Sleep(time.Second)
		}
		calls.Store(0)
		for range 100 {
			h := hold("k")
			_, _ = r.Acquire(t.Context(), h)
			_, _ = r.Release(t.Context(), h, driver.After{})
		}
		time.Sleep(time.Second)
		if n := calls.Load(); n > 10 {
			t.Errorf("nobody can have the key, but waiters were woken %d times", n)
		}
	})
}
