package core_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
)

// blockingTracer delays the start of each hold that it traces.
type blockingTracer struct{ core.Tracer }

func (blockingTracer) AcquireStart(ctx context.Context, _ core.AcquireStart) context.Context {
	return ctx
}
func (blockingTracer) AcquireEnd(context.Context, core.AcquireEnd) any { return nil }
func (blockingTracer) HoldStart(core.HoldStart)                        { time.Sleep(600 * time.Millisecond) }
func (blockingTracer) HoldEnd(core.HoldEnd)                            {}
func (blockingTracer) ReleaseStart(ctx context.Context, _ core.ReleaseStart) context.Context {
	return ctx
}
func (blockingTracer) ReleaseEnd(context.Context, core.ReleaseEnd) {}

// While a tracer blocks another call, both a wait and the hold that it waits for expire. The engine
// is left in order.
func TestWait_ExpiresWhileTracerBlocks(t *testing.T) {
	for name, limit := range map[string]func() (context.Context, core.Option){
		"wait": func() (context.Context, core.Option) {
			return context.Background(), core.WithWait(240 * time.Millisecond)
		},
		"context": func() (context.Context, core.Option) {
			ctx, cancel := context.WithTimeout(context.Background(), 240*time.Millisecond)
			time.AfterFunc(time.Second, cancel)
			return ctx, core.WithWait(time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks := newLocks(t, core.Local())
				for range 3 {
					acquire(t, locks, "k", core.WithTTL(360*time.Millisecond), core.WithoutRenewal())
					ended := make(chan error)
					go func() {
						ctx, wait := limit()
						lease, err := locks.Acquire(ctx, "k", wait)
						if err == nil {
							err = lease.Release(context.Background())
						}
						ended <- err
					}()
					time.Sleep(80 * time.Millisecond)
					release(t, acquire(t, locks, "other", core.WithTracer(blockingTracer{})))
					if err := <-ended; err != nil && !errors.Is(err, core.ErrNotAcquired) {
						t.Errorf("the waiter got %v, want a lease or ErrNotAcquired", err)
					}

					held := acquire(t, locks, "next", core.WithWait(time.Second))
					time.AfterFunc(50*time.Millisecond, func() { _ = held.Release(context.Background()) })
					release(t, acquire(t, locks, "next", core.WithWait(time.Second)))
				}
				if waiting := locks.Waiting(); len(waiting) > 0 {
					t.Errorf("Waiting returned %+v, want no waiters", waiting)
				}
				began := time.Now()
				_ = locks.Close(context.Background())
				if took := time.Since(began); took > time.Second {
					t.Errorf("Close took %v, want at most 1 s", took)
				}
			})
		})
	}
}
