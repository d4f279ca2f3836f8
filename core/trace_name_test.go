package core_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
)

func TestWithName_DoesNotPreventHandOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracer := &recordingTracer{}
		locks := newLocks(t, core.Local(), core.WithTracer(tracer))
		first := acquire(t, locks, "k", core.WithName("pay"))
		second := make(chan *core.Lease)
		go func() { second <- acquire(t, locks, "k", core.WithName("refund"), core.WithWait(core.Forever)) }()
		synctest.Wait()

		time.Sleep(time.Millisecond) // a hand-off needs a microsecond for its fencing token
		release(t, first)
		release(t, <-second)
		if got := tracer.last; !got.HandOff || got.Name != "refund" {
			t.Errorf("the waiter has HandOff %v and the name %q, want true and refund", got.HandOff, got.Name)
		}
	})
}
