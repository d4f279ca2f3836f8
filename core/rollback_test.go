package core_test

import (
	"context"
	"errors"
	"sync"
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

// Other callers keep abandoning their attempts, so rollbacks are always pending.
func TestAcquire_FailsFastAmongAbandonedWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := core.Local()
		held := acquire(t, newLocks(t, store), "order:42")
		defer release(t, held)
		locks := newLocks(t, withLatency(store, 2*time.Millisecond))
		var others sync.WaitGroup
		defer others.Wait()
		ctx, stop := context.WithCancel(context.Background())
		defer stop()
		for range 20 {
			others.Go(func() {
				for ctx.Err() == nil {
					short, cancel := context.WithTimeout(ctx, time.Millisecond)
					_, _ = locks.Acquire(short, "order:42", core.WithWait(core.Forever))
					cancel()
				}
			})
		}
		time.Sleep(20 * time.Millisecond)
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		_, err := locks.Acquire(limited, "order:42")
		wantErr(t, err, core.ErrNotAcquired)
		if took := time.Since(began); took > 500*time.Millisecond {
			t.Errorf("the refusal took %v, want at most 500 ms", took)
		}
	})
}

// With a slow backend, one caller's abandoned attempt must not make the key look busy to the next.
func TestAcquire_AbandonedAttemptIsNoHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, localWithLatency(50*time.Millisecond))
		for _, timeout := range []time.Duration{60, 80, 100, 120} {
			for _, limit := range []time.Duration{40, timeout} {
				ctx, cancel := context.WithTimeout(t.Context(), limit*time.Millisecond)
				lease, err := locks.Acquire(ctx, "order:42")
				if errors.Is(err, core.ErrNotAcquired) {
					t.Errorf("Acquire with a timeout of %v ms returned %v, want anything but ErrNotAcquired", int(limit), err)
				}
				cancel()
				_ = lease.Release(t.Context())
			}
			time.Sleep(time.Second)
		}
	})
}
