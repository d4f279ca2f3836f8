package core

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// After a pause of the process, a holder can run before the timer that ends its lease.
func TestDeadline_PassesWithoutItsTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks, err := New(Local(), WithShared(), WithoutRenewal())
		if err != nil {
			t.Fatal(err)
		}
		defer locks.Close(t.Context())

		// The reader that was to end first is extended past the other.
		extended, firstErr := locks.Acquire(t.Context(), "k", WithTTL(time.Second))
		defer extended.Release(t.Context())
		paused, secondErr := locks.Acquire(t.Context(), "k", WithTTL(2*time.Second))
		defer paused.Release(t.Context())
		if err := errors.Join(firstErr, secondErr, extended.Extend(t.Context(), time.Minute)); err != nil {
			t.Fatal(err)
		}

		locks.mu.Lock()
		locks.schedule.Remove(paused.hold)
		locks.unlock()
		time.Sleep(3 * time.Second)

		inner, err := locks.Acquire(paused.Context(), "k")
		defer inner.Release(t.Context())
		if !errors.Is(err, ErrLost) {
			t.Errorf("reentry after the deadline returned %v, want ErrLost", err)
		}
	})
}
