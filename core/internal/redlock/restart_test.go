package redlock

import (
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// Three nodes lose a lock while the two that still have it hang.
func TestQuarantine_LastsMaxTTL(t *testing.T) {
	onFakeClock(t, func(t *testing.T, r *RedLock, nodes []*node) {
		h := hold("k")
		mustAcquire(t, r, &h)
		for _, n := range nodes[:3] {
			n.loseData()
		}
		nodes[3].stop()
		nodes[4].stop()
		var err error
		start := time.Now()
		var quarantine *driver.QuarantineError
		for !errors.As(err, &quarantine) && time.Since(start) < 10*time.Second {
			if err = attempt(r); !errors.Is(err, driver.ErrUnavailable) {
				t.Errorf("got %v", err)
			}
			time.Sleep(time.Second)
		}
		if quarantine == nil {
			t.Fatal("there is none")
		}
		if ends := time.Since(start) + quarantine.RetryAfter; ends < DefaultMaxTTL || ends > DefaultMaxTTL+10*time.Second {
			t.Errorf("it ends after %v", ends)
		}
		time.Sleep(quarantine.RetryAfter)
		next := hold("k")
		mustAcquire(t, r, &next)
		nodes[3].resume()
		nodes[4].resume()
	})
}

func TestQuarantine_SkippedAtFirstStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes, backends := newNodes(5)
		for _, n := range nodes {
			n.latency = maxLatency
		}
		processes := make(chan error, 10)
		for range cap(processes) {
			go func() {
				time.Sleep(rand.N(4 * maxLatency))
				r := New(backends)
				processes <- errors.Join(r.Check(), r.Close())
			}()
		}
		for range cap(processes) {
			if err := <-processes; err != nil {
				t.Error(err)
			}
		}
		unchecked, h := New(backends), hold("k")
		mustAcquire(t, unchecked, &h)

		_, backends = newNodes(5)
		strict := New(backends, WithStrictRestart())
		if err := strict.Check(); err != nil {
			t.Error(err)
		}
		var quarantine *driver.QuarantineError
		if _, err := strict.Acquire(t.Context(), hold("k")); !errors.As(err, &quarantine) {
			t.Errorf("got %v", err)
		}
		time.Sleep(10 * time.Second)
	})
}
