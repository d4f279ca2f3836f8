package core_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/locktest"
)

// The backend extends the lease, but its reply arrives after the deadline.
func TestExtend_LateReplyRevivesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reply := make(chan struct{})
		locks := newLocks(t, lateExtendBackend{core.Local(), reply})
		lease := acquire(t, locks, "order:42", core.WithTTL(50*time.Millisecond), core.WithoutRenewal())
		extended := make(chan error, 1)
		go func() { extended <- lease.Extend(context.Background(), time.Minute) }()
		<-lease.Context().Done()
		close(reply)
		wantErr(t, <-extended, core.ErrLost)
		wantErr(t, context.Cause(lease.Context()), core.ErrLost)
		wantErr(t, lease.Release(context.Background()), core.ErrLost)
		release(t, acquire(t, locks, "order:42"))
	})
}

// lateExtendBackend is a Backend that extends at once, but replies only when reply is closed.
type lateExtendBackend struct {
	core.Backend
	reply <-chan struct{}
}

func (b lateExtendBackend) Extend(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	defer func() { <-b.reply }()
	return b.Backend.Extend(ctx, h)
}

func TestLease_NilAndZero(t *testing.T) {
	for _, lease := range []*core.Lease{nil, {}} {
		if lease.Key() != "" || lease.Owner() != "" || lease.Backend() != "" || lease.Fence() != 0 || lease.Degraded() ||
			lease.Remaining() != 0 || !lease.Deadline().IsZero() || lease.Context() == nil {
			t.Error("a nil or zero lease has non-zero properties")
		}
		if err := errors.Join(lease.Release(t.Context()), lease.ReleaseAfter(t.Context(), time.Second),
			lease.Extend(t.Context(), time.Second)); err != nil {
			t.Error(err)
		}
	}
}

// The lease's context is a child of Acquire's, and its cause says how it ended.
func TestLease_Context(t *testing.T) {
	locks := locktest.New(t)
	type ctxKey struct{}
	parent, cancel := context.WithCancelCause(context.WithValue(t.Context(), ctxKey{}, "v"))
	lease, err := locks.Acquire(parent, "k")
	if err != nil {
		t.Fatal(err)
	}
	ctx := lease.Context()
	if ctx.Value(ctxKey{}) != "v" || ctx != lease.Context() {
		t.Error("the context is not a stable child of the caller's")
	}
	if found, ok := core.FromContext(ctx); !ok || found != lease {
		t.Error("FromContext does not find the lease")
	}
	if _, ok := core.FromContext(parent); ok {
		t.Error("FromContext finds a lease in the parent")
	}
	gone := errors.New("gone")
	cancel(gone)
	<-ctx.Done()
	if context.Cause(ctx) != gone {
		t.Errorf("cause %v, want the parent's", context.Cause(ctx))
	}
	_, err = locks.Acquire(t.Context(), "k")
	wantErr(t, err, core.ErrNotAcquired) // the end of the parent does not release
	release(t, lease)

	never := acquire(t, locks, "k") // its context is first requested after its end
	release(t, never)
	wantErr(t, context.Cause(never.Context()), core.ErrReleased)
}

func TestExtend_LossIsStillNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := core.Local()
		lease := acquire(t, newLocks(t, backend), "order:42", core.WithTTL(3*time.Second))
		must(t, lease.Extend(t.Context(), time.Hour))
		time.Sleep(10 * time.Second)
		if left := lease.Remaining(); left < 59*time.Minute {
			t.Fatalf("renewal shortened the lease to %v", left)
		}

		must(t, newLocks(t, backend).ForceRelease(t.Context(), "order:42"))
		forced := time.Now()
		<-lease.Context().Done()
		if took := time.Since(forced); took > time.Second {
			t.Errorf("the holder was told after %v, want a third of the TTL", took)
		}
	})
}

// degradesLaterBackend is a fallback whose outage begins after a lock has been granted.
type degradesLaterBackend struct{ core.Backend }

func (b degradesLaterBackend) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if h.Join != "" {
		return degradingBackend(b).Acquire(ctx, h)
	}
	return b.Backend.Acquire(ctx, h)
}

func (b degradesLaterBackend) Extend(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	_, err := b.Backend.Extend(ctx, h)
	return driver.Grant{Degraded: driver.BreakerOpen}, err
}

func TestLease_BecomesDegraded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lease := acquire(t, newLocks(t, degradesLaterBackend{core.Local()}), "k")
		wantTransferErr(t, lease, core.ErrUnavailable)

		time.Sleep(core.DefaultTTL / 2)
		if !lease.Degraded() {
			t.Error("the lease is not degraded after a renewal by the fallback")
		}
		_, err := lease.Export(secret, time.Minute)
		wantErr(t, err, core.ErrUnavailable)
		release(t, lease)
	})
}

func TestExtend_ReleasedBeforeTheReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lease := acquire(t, newLocks(t, lateReplyBackend{core.Local(), time.Second}), "k")
		time.AfterFunc(time.Millisecond, func() { release(t, lease) })
		wantErr(t, lease.Extend(t.Context(), time.Hour), core.ErrNotHeld)
	})
}
