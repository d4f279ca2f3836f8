package core_test

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// hookContext is a context that calls hook in each of its methods.
type hookContext struct {
	context.Context
	hook func()
}

func (c hookContext) Done() <-chan struct{} { c.hook(); return c.Context.Done() }
func (c hookContext) Err() error            { c.hook(); return c.Context.Err() }
func (c hookContext) Value(key any) any     { c.hook(); return c.Context.Value(key) }

// A context may be user code, such as a gin.Context, whose Value takes a mutex. This one
// calls the engine, which deadlocks if the engine's mutex is held.
func TestContext_IsNotCalledUnderTheMutex(t *testing.T) {
	for name, scenario := range map[string]func(t *testing.T, ctx context.Context, locks *core.Locks){
		"release": func(t *testing.T, ctx context.Context, locks *core.Locks) {
			must(t, core.Do(ctx, locks, "k", func(context.Context) error { return nil }))
		},
		"loss": func(t *testing.T, ctx context.Context, locks *core.Locks) {
			lease, err := locks.Acquire(ctx, "k", core.WithTTL(100*time.Millisecond), core.WithoutRenewal())
			must(t, err)
			<-lease.Context().Done()
		},
		"AcquireAll": func(t *testing.T, ctx context.Context, locks *core.Locks) {
			all, err := core.AcquireAll(ctx, locks, []string{"k"})
			must(t, err)
			must(t, all.Release(ctx))
		},
		"canceled wait": func(t *testing.T, ctx context.Context, locks *core.Locks) {
			defer release(t, acquire(t, locks, "k"))
			_, err := locks.Acquire(ctx, "k", core.WithWait(core.Forever))
			wantErr(t, err, core.ErrNotAcquired, context.DeadlineExceeded)
		},
		"canceled attempt": func(t *testing.T, ctx context.Context, locks *core.Locks) {
			time.Sleep(time.Second - time.Microsecond)
			_, err := locks.Acquire(ctx, "k")
			wantErr(t, err, context.DeadlineExceeded)
		},
		"Close": func(t *testing.T, ctx context.Context, locks *core.Locks) {
			acquire(t, locks, "k")
			wantErr(t, locks.Close(ctx), context.DeadlineExceeded)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks := newLocks(t, localWithLatency(time.Millisecond), logTo(func([]byte) {}))
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()

				scenario(t, hookContext{ctx, func() { locks.Leases() }}, locks)
			})
		})
	}
}

// The parent is the context of a whole server, and must not collect the leases that have ended.
func TestContext_ParentForgetsAReleasedLease(t *testing.T) {
	parent, cancel := context.WithCancel(context.Background())
	defer cancel()

	lease, err := newLocks(t, core.Local()).Acquire(hookContext{parent, func() {}}, "k")
	must(t, err)
	lease.Context()
	release(t, lease)

	released := weak.Make(lease)
	testwait.Until(t, "the lease is collected", func() bool {
		runtime.GC()
		return released.Value() == nil
	})
}
