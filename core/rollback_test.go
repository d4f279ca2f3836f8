package core_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

func TestAcquire_AbandonedAttemptIsReleasedOnlyIfNeeded(t *testing.T) {
	for name, c := range map[string]struct {
		reply       error
		opt         core.Option
		wantRelease bool
	}{
		"granted":               {wantRelease: true},
		"no reply":              {reply: driver.ErrInconclusive, wantRelease: true},
		"not sent":              {reply: driver.ErrUnsent},
		"refused":               {reply: &core.NotAcquiredError{}},
		"refused with a ticket": {reply: &core.NotAcquiredError{}, opt: core.WithFair(), wantRelease: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var released atomic.Bool
				locks := newLocks(t, hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
					if call == "release" {
						released.Store(true)
						return nil
					}
					time.Sleep(time.Second)
					return c.reply
				}})

				ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
				defer cancel()
				_, err := locks.Acquire(ctx, "k", core.WithWait(time.Minute), c.opt)
				wantErr(t, err, context.DeadlineExceeded)

				time.Sleep(2 * time.Minute)
				if released.Load() != c.wantRelease {
					t.Errorf("a Release was sent: %v, want %v", released.Load(), c.wantRelease)
				}
				must(t, locks.Close(t.Context())) // no rollback is pending
			})
		})
	}
}
