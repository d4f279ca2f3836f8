package admit

import (
	"context"
	"testing"
	"time"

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
