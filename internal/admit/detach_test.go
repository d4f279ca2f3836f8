package admit

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
)

// watchedContext never ends, and counts the functions that wait for its end.
type watchedContext struct {
	context.Context
	done     chan struct{}
	watchers int
}

func (c *watchedContext) Done() <-chan struct{} { return c.done }

func (c *watchedContext) AfterFunc(func()) (stop func() bool) {
	c.watchers++
	return func() bool { c.watchers--; return true }
}

func TestRelease_LeavesNothingInALongLivedContext(t *testing.T) {
	for name, g := range map[string]*Guard{"detached": {Detached: true}, "replay": {Replay: time.Hour}} {
		g.Locker = locktest.New(t)
		ctx := &watchedContext{Context: context.Background(), done: make(chan struct{})}

		a, rejection := g.Enter(ctx, Request{Key: "k"})
		if rejection != nil {
			t.Fatalf("Enter was rejected: %v", rejection)
		}
		if _, rejection := g.Enter(ctx, Request{Key: "k"}); rejection == nil {
			t.Fatal("a second request was admitted")
		}
		concludeAndRelease(a, true, []byte("paid"))

		if ctx.watchers != 0 {
			t.Errorf("%s: %d functions still wait for the context, want 0", name, ctx.watchers)
		}
	}
}

func TestEnter_DetachedHandlerEndsWithAnOuterLease(t *testing.T) {
	const maxHold = time.Minute
	for want, endLease := range map[error]func(*testing.T, *core.Locks){
		core.ErrLost:    func(t *testing.T, locks *core.Locks) { locktest.Lose(t, locks, payment.Key) },
		core.ErrMaxHold: func(*testing.T, *core.Locks) { time.Sleep(maxHold) },
		core.ErrClosed:  func(_ *testing.T, locks *core.Locks) { go func() { _ = locks.Close(context.Background()) }() },
	} {
		synctest.Test(t, func(t *testing.T) {
			locks := locktest.New(t, core.WithMaxHold(maxHold))
			outer := enter(t, t.Context(), &Guard{Locker: locks}, payment)
			inner := enter(t, outer.Context(), &Guard{Locker: locktest.New(t), Replay: time.Hour}, Request{Key: "submission"})

			endLease(t, locks)
			synctest.Wait()
			if cause := context.Cause(inner.Context()); !errors.Is(cause, want) {
				t.Errorf("the cause of the handler's context is %v, want %v", cause, want)
			}
		})
	}
}
