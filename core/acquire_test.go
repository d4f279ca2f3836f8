package core_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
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
					t.Errorf("a wait of 50 ms took %v", took)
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

func TestWait_BacksOffInAnOutage(t *testing.T) {
	for name, c := range map[string]struct {
		keys, waiters, maxPerSecond int
		opt                         core.Option
	}{
		"one key":   {1, 1, 2, nil},
		"many keys": {3000, 3000, 3000, nil},
		"fair":      {1, 1000, 1500, core.WithFair()},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var attempts atomic.Int32
				var recovered atomic.Bool
				locks := newLocks(t, hookedBackend{core.Local(), func(string, driver.Hold) error {
					if recovered.Load() {
						return nil
					}
					attempts.Add(1)
					return driver.ErrUnsent
				}}, core.WithWait(time.Minute), core.WithShared(), c.opt)

				var wg sync.WaitGroup
				for i := range c.waiters {
					wg.Go(func() { release(t, acquire(t, locks, fmt.Sprint("order:", i%c.keys))) })
				}
				time.Sleep(5 * time.Second)
				attempts.Store(0)
				time.Sleep(3 * time.Second)
				if n := int(attempts.Load()) / 3; n > c.maxPerSecond {
					t.Errorf("%d attempts a second, want at most %d", n, c.maxPerSecond)
				}

				recovered.Store(true)
				began := time.Now()
				wg.Wait()
				if took := time.Since(began); took > 5*time.Second {
					t.Errorf("recovery took %v", took)
				}
			})
		})
	}
}

// noWakeBackend is a Backend that sends no wake-ups, and says so.
type noWakeBackend struct{ core.Backend }

func (noWakeBackend) Watch(driver.Key, func(string)) (stop func()) { return func() {} }

func (b noWakeBackend) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	grant, err := b.Backend.Acquire(ctx, h)
	if busy := (*core.NotAcquiredError)(nil); errors.As(err, &busy) {
		busy.Silent = true
	}
	return grant, err
}

func TestWait_PollsQuicklyWithoutWakeups(t *testing.T) {
	for name, opt := range map[string]core.Option{"ordinary": nil, "fair": core.WithFair()} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				backend := core.Local()
				held := acquire(t, newLocks(t, backend), "k")
				time.AfterFunc(time.Millisecond, func() { release(t, held) })

				began := time.Now()
				release(t, acquire(t, newLocks(t, noWakeBackend{backend}), "k", core.WithWait(time.Minute), opt))
				if took := time.Since(began); took > 150*time.Millisecond {
					t.Errorf("the waiter slept for %v beside a free key", took)
				}
			})
		})
	}
}

// Workers return their permit and ask again at once. They are served round robin.
func TestLimit_ServesInOrderOfArrival(t *testing.T) {
	for _, limit := range []int{1, 3} {
		t.Run(fmt.Sprint("limit ", limit), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks := newLocks(t, core.Local(), core.WithLimit(limit), core.WithWait(core.Forever))
				var mu sync.Mutex
				var arrived, served []int
				record := func(order *[]int, worker int) {
					mu.Lock()
					defer mu.Unlock()
					*order = append(*order, worker)
				}

				var wg sync.WaitGroup
				for worker := range 8 {
					wg.Go(func() {
						for range 20 {
							record(&arrived, worker)
							lease := acquire(t, locks, "pool")
							record(&served, worker)
							time.Sleep(10 * time.Millisecond)
							release(t, lease)
						}
					})
					time.Sleep(time.Microsecond)
				}
				wg.Wait()
				if !slices.Equal(arrived, served) {
					t.Errorf("arrived %v\n served %v", arrived, served)
				}
			})
		})
	}
}

func TestFair_ReleaseWakesOneWaiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var attempts atomic.Int32
		locks := newLocks(t, hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
			if call == "acquire" {
				attempts.Add(1)
			}
			return nil
		}}, core.WithFair(), core.WithLimit(2), core.WithWait(core.Forever))

		const waiters = 500
		var wg sync.WaitGroup
		for range waiters {
			wg.Go(func() {
				lease := acquire(t, locks, "pool")
				time.Sleep(100 * time.Microsecond)
				release(t, lease)
			})
		}
		wg.Wait()
		if n := attempts.Load(); n > 6*waiters {
			t.Errorf("%d attempts for %d permits", n, waiters)
		}
	})
}

// Waiters beyond the backend's share of the queue cost nothing, and keep their order.
func TestFair_LongQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var attempts atomic.Int32
		locks := newLocks(t, hookedBackend{core.Local(), func(string, driver.Hold) error {
			attempts.Add(1)
			return nil
		}}, core.WithFair(), core.WithWait(time.Minute))
		holder := acquire(t, locks, "k")

		const waiters = 2500
		var served []int // guarded by the lock
		var wg sync.WaitGroup
		for i := range waiters {
			wg.Go(func() {
				lease := acquire(t, locks, "k")
				served = append(served, i)
				time.Sleep(time.Microsecond)
				release(t, lease)
			})
			synctest.Wait()
		}

		attempts.Store(0)
		time.Sleep(time.Second)
		if n, waiting := attempts.Load(), locks.Waiting()[0].Count; n > 3500 || waiting != waiters {
			t.Errorf("%d heartbeats in a second for %d waiters", n, waiting)
		}
		_, err := locks.Acquire(t.Context(), "k", core.WithWait(time.Millisecond))
		wantErr(t, err, core.ErrNotAcquired)

		release(t, holder)
		wg.Wait()
		if len(served) != waiters || !slices.IsSorted(served) {
			t.Errorf("%d waiters were served; in order: %v", len(served), slices.IsSorted(served))
		}
	})
}

func TestFingerprint_Mismatch(t *testing.T) {
	backend := core.Local()
	locks, remote := newLocks(t, backend), newLocks(t, backend)
	lease := acquire(t, locks, "k", core.WithFingerprint("apples"))
	check := func() {
		t.Helper()
		for _, engine := range []*core.Locks{locks, remote} {
			for fingerprint, want := range map[string]bool{"apples": false, "": false, "pears": true} {
				var busy *core.NotAcquiredError
				_, err := engine.Acquire(t.Context(), "k", core.WithFingerprint(fingerprint))
				if !errors.As(err, &busy) || busy.Mismatch != want {
					t.Errorf("fingerprint %q: got %#v, want Mismatch %v", fingerprint, err, want)
				}
			}
		}
	}

	check()
	must(t, lease.ReleaseAfter(t.Context(), time.Hour))
	check()
}
