package core_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// A waiter's short wait ends while another's attempt on a free key is outstanding.
func TestWait_EndsBeforeTheFirstReply(t *testing.T) {
	for latency, want := range map[time.Duration]error{
		400 * time.Millisecond: core.ErrUnavailable, // nothing is known about the key
		70 * time.Millisecond:  core.ErrNotAcquired, // the reply shows that the first waiter holds it
	} {
		t.Run(latency.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks := newLocks(t, localWithLatency(latency), core.WithWait(50*time.Millisecond))
				first := make(chan *core.Lease)
				go func() { first <- acquire(t, locks, "order:42") }()
				synctest.Wait()

				began := time.Now()
				_, err := locks.Acquire(t.Context(), "order:42")
				if errors.Is(err, core.ErrUnavailable) == errors.Is(err, core.ErrNotAcquired) || !errors.Is(err, want) {
					t.Errorf("got %v, want %v", err, want)
				}
				if took := time.Since(began); took > 110*time.Millisecond {
					t.Errorf("a wait of 50 ms took %v, want at most 110 ms", took)
				}
				release(t, <-first)
			})
		})
	}
}

func TestWait_EndsBehindAHungRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
			if call == "release" {
				time.Sleep(400 * time.Millisecond)
			}
			return nil
		}})
		go acquire(t, locks, "order:42").Release(t.Context())
		time.Sleep(time.Millisecond)

		_, err := locks.Acquire(t.Context(), "order:42", core.WithWait(50*time.Millisecond))
		wantErr(t, err, core.ErrUnavailable)
	})
}

// The backend keeps its connections, so no wake-up says that it has recovered.
func TestWait_OutageEndsShortlyBeforeTheWait(t *testing.T) {
	const waiters = 60
	for name, opt := range map[string]core.Option{"ordinary": nil, "fair": core.WithFair()} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				recovery := time.Now().Add(2400 * time.Millisecond)
				locks := newLocks(t, hookedBackend{core.Local(), func(string, driver.Hold) error {
					if time.Now().Before(recovery) {
						return driver.ErrUnsent
					}
					return nil
				}}, core.WithWait(3*time.Second), opt)

				var failed atomic.Int32
				var wg sync.WaitGroup
				for i := range waiters {
					wg.Go(func() {
						if core.Do(t.Context(), locks, fmt.Sprint("order:", i), func(context.Context) error { return nil }) != nil {
							failed.Add(1)
						}
					})
				}
				wg.Wait()
				if n := failed.Load(); n > 0 {
					t.Errorf("%d of %d waiters failed beside a free key", n, waiters)
				}
			})
		})
	}
}

func (noWakeBackend) Watch(driver.Key, func(string)) (stop func()) { return func() {} }

// The backend hangs while a key is in constant use. Nobody holds it then, so it is not busy.
func TestWait_HangUnderABusyKeyIsUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hangs atomic.Bool
		locks := newLocks(t, hookedBackend{core.Local(), func(string, driver.Hold) error {
			time.Sleep(time.Millisecond)
			if hangs.Load() {
				time.Sleep(driver.TripLimit)
				return core.ErrUnavailable
			}
			return nil
		}})
		use := func() error {
			lease, err := locks.Acquire(t.Context(), "order:42", core.WithWait(time.Second))
			_ = lease.Release(t.Context())
			return err
		}
		var all sync.WaitGroup
		for range 10 {
			all.Go(func() {
				for !hangs.Load() {
					_ = use()
				}
				if err := use(); !errors.Is(err, core.ErrUnavailable) {
					t.Errorf("Acquire during the hang returned %v, want ErrUnavailable", err)
				}
			})
		}
		time.Sleep(time.Second)
		hangs.Store(true)
		all.Wait()
		hangs.Store(false)
	})
}

func TestAcquire_DeadlineInAHangIsUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var recovered atomic.Bool
		locks := newLocks(t, hookedBackend{core.Local(), func(string, driver.Hold) error {
			if recovered.Load() {
				return nil
			}
			time.Sleep(driver.TripLimit)
			return core.ErrUnavailable
		}})
		for _, wait := range []time.Duration{0, time.Minute} {
			ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
			_, err := locks.Acquire(ctx, "order:42", core.WithWait(wait))
			if cancel(); !errors.Is(err, core.ErrUnavailable) || !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("Acquire with a wait of %v returned %v, want ErrUnavailable and DeadlineExceeded", wait, err)
			}
		}
		recovered.Store(true)
	})
}

func TestWait_IgnoresAPastOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		locks := newLocks(t, hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
			if call == "acquire" && calls.Add(1) == 1 {
				return core.ErrUnavailable
			}
			return nil
		}})
		lease := acquire(t, locks, "order:42", core.WithWait(time.Second))
		defer release(t, lease)
		_, err := locks.Acquire(context.Background(), "order:42", core.WithWait(10*time.Millisecond))
		wantErr(t, err, core.ErrNotAcquired)
	})
}
