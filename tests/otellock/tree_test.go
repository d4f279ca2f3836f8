package otellock_test

import (
	"context"
	"testing"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	. "github.com/latchkit/latchkit/otellock"
	"go.opentelemetry.io/otel/codes"
)

// Links lead from a slow request to the holder that blocked it, and from a lost lock to its
// request.

func TestEngine_WaiterLinksToHolder(t *testing.T) {
	server := redistest.Start(t)
	here, there := newFixture(t, WithHolderLink()), newFixture(t, WithHolderLink())
	locks := here.locks(core.Redis(server.Client()))
	for name, c := range map[string]struct {
		waiter *fixture
		locks  core.Locker
	}{
		"in the same process": {here, locks},
		"in another":          {there, there.locks(core.Redis(server.Client()))},
	} {
		holder := mustAcquire(t, locks, context.Background(), name)
		acquires := here.spansNamed("lock.acquire")
		by := acquires[len(acquires)-1].SpanContext()
		served := c.waiter.startWaiter(c.locks, context.Background(), name)
		holder.Release(context.Background())
		if err := <-served; err != nil {
			t.Fatal(err)
		}
		acquires = c.waiter.spansNamed("lock.acquire")
		last := acquires[len(acquires)-1]
		wantAttributes(t, last, attrOutcome.String("acquired"))
		wantLink(t, last, linkHolder, by)
	}
}

func TestEngine_ReleaseOfLostLeaseIsTraced(t *testing.T) {
	l := newFixture(t)
	locks := l.locks(core.Local())
	ctx, request := l.tp.Tracer("test").Start(context.Background(), "request")
	lease := mustAcquire(t, locks, ctx, "k")
	if err := locks.ForceRelease(ctx, "k"); err != nil {
		t.Fatal(err)
	}
	lease.Release(ctx)
	request.End()
	s := l.span("lock.release")
	wantAttributes(t, s, attrErrorType.String("lost"))
	if s.Status().Code != codes.Error || s.Parent().SpanID() != request.SpanContext().SpanID() {
		t.Errorf("status %v, parent %v", s.Status(), s.Parent())
	}
}
