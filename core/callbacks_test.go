package core_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// hookTracer is a Tracer, with all optional interfaces, that calls hook with each method's name.
type hookTracer func(method string)

var tracerMethods = []string{"AcquireStart", "Note", "WaitStart", "WaitEnd", "HoldStart", "AcquireEnd",
	"Renewed", "ReleaseStart", "HoldEnd", "ReleaseEnd"}

func (hook hookTracer) AcquireStart(ctx context.Context, _ core.AcquireStart) context.Context {
	hook("AcquireStart")
	return ctx
}

func (hook hookTracer) ReleaseStart(ctx context.Context, _ core.ReleaseStart) context.Context {
	hook("ReleaseStart")
	return ctx
}

func (hook hookTracer) AcquireEnd(context.Context, core.AcquireEnd) any {
	hook("AcquireEnd")
	return nil
}
func (hook hookTracer) Note(context.Context) string                 { hook("Note"); return "" }
func (hook hookTracer) WaitStart(context.Context, string)           { hook("WaitStart") }
func (hook hookTracer) WaitEnd(context.Context, string)             { hook("WaitEnd") }
func (hook hookTracer) HoldStart(core.HoldStart)                    { hook("HoldStart") }
func (hook hookTracer) HoldEnd(core.HoldEnd)                        { hook("HoldEnd") }
func (hook hookTracer) ReleaseEnd(context.Context, core.ReleaseEnd) { hook("ReleaseEnd") }
func (hook hookTracer) Renewed(core.Renewal)                        { hook("Renewed") }
func (hook hookTracer) Breaker(core.BreakerEvent)                   { hook("Breaker") }

// writerFunc is a function as an io.Writer.
type writerFunc func(p []byte)

func (f writerFunc) Write(p []byte) (int, error) {
	f(p)
	return len(p), nil
}

func logTo(w writerFunc) core.Option { return core.WithLogger(slog.New(slog.NewTextHandler(w, nil))) }

// handOffAndRenew has a lock handed off, renewed and released, which calls every Tracer method.
func handOffAndRenew(t *testing.T, locks *core.Locks) {
	var wg sync.WaitGroup
	for _, work := range []time.Duration{time.Millisecond, 5 * time.Second} {
		wg.Go(func() {
			lease, err := locks.Acquire(t.Context(), "order:42", core.WithTTL(time.Second), core.WithWait(core.Forever))
			time.Sleep(work)
			if err == nil {
				err = lease.Release(t.Context())
			}
			if err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
	}
	wg.Wait()
}

func TestTracer_Panics(t *testing.T) {
	for _, method := range tracerMethods {
		t.Run(method, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var log bytes.Buffer
				locks := newLocks(t, core.Local(), logTo(func(p []byte) { log.Write(p) }), core.WithTracer(hookTracer(func(called string) {
					if called == method {
						panic("a bug in the Tracer")
					}
				})))

				handOffAndRenew(t, locks)
				must(t, locks.Close(t.Context()))
				if want := "callback=Tracer." + method; !strings.Contains(log.String(), want) {
					t.Errorf("the log does not contain %s:\n%s", want, &log)
				}
			})
		})
	}
}

func TestTracer_PanicsWhileTheLoggerBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Hour) // until the logger has returned
		locks := newLocks(t, core.Local(), logTo(func([]byte) { time.Sleep(time.Hour) }), core.WithTracer(hookTracer(func(method string) {
			if method == "HoldStart" {
				panic("a bug in the Tracer")
			}
		})))

		began := time.Now()
		release(t, acquire(t, locks, "k"))
		if took := time.Since(began); took > time.Second {
			t.Errorf("the key was held for %v", took)
		}
	})
}

// Each method blocks for three TTLs. No lease is lost, and the engine's mutex is free meanwhile.
func TestTracer_Blocks(t *testing.T) {
	for _, method := range tracerMethods {
		t.Run(method, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var locks *core.Locks
				locks = newLocks(t, core.Local(), core.WithTracer(hookTracer(func(called string) {
					if called == method {
						locks.Leases()
						time.Sleep(3 * time.Second)
					}
				})))

				handOffAndRenew(t, locks)
				time.Sleep(time.Minute)
				if lost := locks.Losses(); len(lost) > 0 {
					t.Errorf("Losses returned %+v, want none while the Tracer blocks", lost)
				}
			})
		})
	}
}

// The first waiter blocks in WaitStart. The one behind it gets the key, and the first does too once
// its Tracer has returned.
func TestTracer_BlockedWaitStartDelaysNoOtherWaiter(t *testing.T) {
	for name, c := range map[string]struct {
		mode     core.Option
		heldFor  time.Duration
		isRemote bool // the second waiter is in another process
	}{
		"mutex":        {heldFor: time.Second},
		"hand-off":     {heldFor: time.Millisecond},
		"semaphore":    {mode: core.WithLimit(1), heldFor: time.Second},
		"fair":         {mode: core.WithFair(), heldFor: 100 * time.Millisecond},
		"fair, remote": {mode: core.WithFair(), heldFor: 100 * time.Millisecond, isRemote: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				backend := core.Local()
				locks := newLocks(t, backend, c.mode, core.WithWait(core.Forever))
				others := locks
				if c.isRemote {
					others = newLocks(t, backend, c.mode, core.WithWait(core.Forever))
				}
				holder := acquire(t, locks, "k")

				var blocked sync.WaitGroup
				defer blocked.Wait()
				blocked.Go(func() { release(t, acquire(t, locks, "k", blockInWaitStart(time.Minute))) })
				synctest.Wait()

				time.AfterFunc(c.heldFor, func() { release(t, holder) })
				began := time.Now()
				release(t, acquire(t, others, "k"))
				if late := time.Since(began) - c.heldFor; late > 50*time.Millisecond {
					t.Errorf("the second waiter got the key %v after its release", late)
				}
			})
		})
	}
}

func TestTracer_SlowWaitStartKeepsItsPlace(t *testing.T) {
	for name, c := range map[string]struct{ blocksFor, heldFor time.Duration }{
		"returns before the release":   {time.Second, 2 * time.Second},
		"returns just after a release": {10 * time.Millisecond, 5 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks := newLocks(t, core.Local(), core.WithWait(core.Forever))
				holder := acquire(t, locks, "k")
				slow := make(chan *core.Lease, 1)
				go func() {
					lease := acquire(t, locks, "k", blockInWaitStart(c.blocksFor))
					slow <- lease
					release(t, lease)
				}()
				synctest.Wait()

				time.AfterFunc(c.heldFor, func() { release(t, holder) })
				second := acquire(t, locks, "k")
				release(t, second)
				if first := <-slow; first.Fence() > second.Fence() {
					t.Error("the second waiter passed the first")
				}
			})
		})
	}
}

func blockInWaitStart(d time.Duration) core.Option {
	return core.WithTracer(hookTracer(func(method string) {
		if method == "WaitStart" {
			time.Sleep(d)
		}
	}))
}

// A lease expires at the very moment at which others are due for renewal, and logging that blocks.
func TestLogger_BlocksWhileRenewalsAreDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unblock := make(chan struct{})
		defer close(unblock)
		locks := newLocks(t, core.Local(), logTo(func([]byte) { <-unblock }))

		// With a TTL of 300 ms the first renewal is due after 95 ms, and this lease ends then.
		acquire(t, locks, "expires", core.WithTTL(97979797*time.Nanosecond), core.WithoutRenewal())
		var leases []*core.Lease
		for i := range 200 {
			leases = append(leases, acquire(t, locks, fmt.Sprint("order:", i), core.WithTTL(300*time.Millisecond)))
		}

		time.Sleep(time.Second)
		for _, lease := range leases {
			release(t, lease)
		}
	})
}

// reporterBackend is a Backend whose events a test sends itself.
type reporterBackend struct {
	core.Backend
	notify func(event any)
}

func (b *reporterBackend) Report(notify func(event any)) { b.notify = notify }

func TestBreakerTracer_BlocksWhileALossIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unblock := make(chan struct{})
		defer close(unblock)
		backend := &reporterBackend{Backend: core.Local()}
		locks := newLocks(t, backend, core.WithTracer(hookTracer(func(method string) {
			if method == "Breaker" || method == "HoldEnd" {
				<-unblock
			}
		})))
		leases := []*core.Lease{acquire(t, locks, "a"), acquire(t, locks, "b")}

		backend.notify(driver.BreakerEvent{From: driver.BreakerClosed, To: driver.BreakerOpen})
		for _, lease := range leases {
			key := driver.Key{Name: lease.Key()}
			backend.notify(driver.Lost{Key: key, Owner: lease.Owner(), Reason: driver.ReasonTaken, Err: driver.ErrTaken})
			wantErr(t, context.Cause(lease.Context()), core.ErrLost)
		}
	})
}

func TestBackend_Panics(t *testing.T) {
	for _, method := range []string{"acquire", "release"} {
		t.Run(method, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var once sync.Once
				locks := newLocks(t, hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
					if call == method {
						once.Do(func() { panic("a bug in a hook") })
					}
					return nil
				}}, logTo(func([]byte) {}))

				lease, err := locks.Acquire(t.Context(), "order:42")
				if err == nil {
					err = lease.Release(t.Context())
				}
				wantErr(t, err, core.ErrUnavailable)
				release(t, acquire(t, locks, "order:42", core.WithWait(time.Second)))
			})
		})
	}
}

func TestBackend_PanicExtendsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, hookedBackend{core.Local(), func(call string, _ driver.Hold) error {
			if call == "extend" {
				panic("a bug in a hook")
			}
			return nil
		}}, logTo(func([]byte) {}))

		lease := acquire(t, locks, "k")
		wantErr(t, lease.Extend(t.Context(), time.Hour), core.ErrUnavailable)
		wantLostWithin(t, lease, core.DefaultTTL)
	})
}
