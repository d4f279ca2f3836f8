package otellock_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"go.opentelemetry.io/otel/codes"
)

func mustTransfer(t *testing.T, lease *core.Lease) (token string) {
	t.Helper()
	token, err := lease.Transfer(t.Context(), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func TestEngine_TransferAndResume(t *testing.T) {
	l := newFixture(t)
	locks := l.locks(core.Local())
	worker, err := locks.Resume(t.Context(), mustTransfer(t, mustAcquire(t, locks, t.Context(), "order:42")))
	if err != nil {
		t.Fatal(err)
	}
	if err := worker.Release(t.Context()); err != nil {
		t.Fatal(err)
	}

	acquires, releases := l.spansNamed("lock.acquire"), l.spansNamed("lock.release")
	if len(acquires) != 2 || len(releases) != 2 {
		t.Fatalf("%d acquires and %d releases, want 2 of each", len(acquires), len(releases))
	}
	wantNoAttributes(t, acquires[0], attrResumed, attrTransferred)
	wantAttributes(t, releases[0], attrTransferred.Bool(true))
	wantAttributes(t, acquires[1], attrResumed.Bool(true))
	wantNoAttributes(t, releases[1], attrResumed, attrTransferred)
}

// A queue's backlog has outlasted the token. The backend is healthy, so no alert on errors may fire.
func TestEngine_ExpiredTransferTokenIsContention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newFixture(t)
		locks := l.locks(core.Local())
		token := mustTransfer(t, mustAcquire(t, locks, t.Context(), "order:42"))
		time.Sleep(2 * time.Minute)
		if _, err := locks.Resume(t.Context(), token); !errors.Is(err, core.ErrLost) {
			t.Fatalf("got %v, want ErrLost", err)
		}

		span := l.spansNamed("lock.acquire")[1]
		wantAttributes(t, span, attrOutcome.String("contended"), attrResumed.Bool(true))
		if span.Status().Code == codes.Error {
			t.Errorf("the status is %v", span.Status())
		}
		if n, _ := l.sum("latchkit.contentions"); n != 1 {
			t.Errorf("%d contentions, want 1", n)
		}
	})
}

func TestEngine_CloseCancelsAWait(t *testing.T) {
	l, backend := newFixture(t), core.Local()
	leader := mustAcquire(t, l.locks(backend), t.Context(), "job")
	defer leader.Release(context.Background())
	standby := l.locks(backend)
	waiting := l.startWaiter(standby, t.Context(), "job")

	if err := standby.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := <-waiting; !errors.Is(err, core.ErrClosed) {
		t.Fatalf("got %v, want ErrClosed", err)
	}
	span := l.spansNamed("lock.acquire")[1]
	wantAttributes(t, span, attrOutcome.String("canceled"))
	if span.Status().Code == codes.Error {
		t.Errorf("the status is %v", span.Status())
	}

	// To go on using a closed engine is still an error.
	if _, err := standby.Acquire(t.Context(), "job"); !errors.Is(err, core.ErrClosed) {
		t.Fatalf("got %v, want ErrClosed", err)
	}
	wantAttributes(t, l.spansNamed("lock.acquire")[2], attrOutcome.String("error"), attrErrorType.String("closed"))
}
