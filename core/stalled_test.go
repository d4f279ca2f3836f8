package core_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
)

// stall is a Tracer that keeps the engine from looking at its clock, as a process does that was stopped.
type stall struct{ core.Tracer }

func (stall) AcquireStart(ctx context.Context, _ core.AcquireStart) context.Context { return ctx }
func (stall) AcquireEnd(context.Context, core.AcquireEnd) any                       { return nil }
func (stall) HoldStart(core.HoldStart)                                              { time.Sleep(600 * time.Millisecond) }
func (stall) HoldEnd(core.HoldEnd)                                                  {}
func (stall) ReleaseStart(ctx context.Context, _ core.ReleaseStart) context.Context { return ctx }
func (stall) ReleaseEnd(context.Context, core.ReleaseEnd)                           {}

// When the process goes on, the wait is over and so is the hold that it was for.
func TestAWaitAndWhatItWasForEndTogether(t *testing.T) {
	t.Parallel()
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
			t.Parallel()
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
				release(t, acquire(t, locks, "other", core.WithTracer(stall{})))
				if err := <-ended; err != nil && !errors.Is(err, core.ErrNotAcquired) {
					t.Error(err)
				}

				held := acquire(t, locks, "next", core.WithWait(time.Second))
				time.AfterFunc(50*time.Millisecond, func() { _ = held.Release(context.Background()) })
				release(t, acquire(t, locks, "next", core.WithWait(time.Second)))
			}
			if waiting := locks.Waiting(); len(waiting) > 0 {
				t.Errorf("%+v wait", waiting)
			}
			began := time.Now()
			_ = locks.Close(context.Background())
			if took := time.Since(began); took > time.Second {
				t.Errorf("Close took %v", took)
			}
		})
	}
}
