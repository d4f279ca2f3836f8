package core_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
)

// Counting the wait would make a new holder look stuck, and an operator might force it out.
func TestInspect_AgeExcludesTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		one, two := newLocks(t, store), newLocks(t, store)
		first := acquire(t, one, "order:42")
		got := make(chan *core.Lease)
		go func() { got <- acquire(t, two, "order:42", core.WithWait(core.Forever)) }()
		time.Sleep(10 * time.Minute)
		came := time.Now().Add(-10 * time.Minute)
		info, err := one.Inspect(t.Context(), "order:42")
		if err != nil || len(info.Line) != 1 || info.Line[0].Since.Sub(came).Abs() > time.Second {
			t.Errorf("%+v, %v: want a waiter of 10 minutes", info, err)
		}
		release(t, first)
		second := <-got
		info, err = one.Inspect(t.Context(), "order:42")
		if err != nil || len(info.Holders) != 1 || time.Since(info.Holders[0].Since) > time.Second {
			t.Errorf("%+v, %v: want a new holder", info, err)
		}
		release(t, second)
	})
}
