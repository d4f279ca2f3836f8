package adaptertest

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

func succeed(context.Context, string) error { return nil }

// gate blocks handlers until it is opened.
type gate chan struct{}

func newGate() gate { return make(gate) }

func (g gate) open() { close(g) }

func (g gate) handle(runs *atomic.Int32) func(context.Context, string) error {
	return func(context.Context, string) error {
		runs.Add(1)
		select {
		case <-g:
		case <-time.After(waitTimeout):
		}
		return nil
	}
}

// RefusingLocker returns a Locker that always fails with err.
func RefusingLocker(err error) core.Locker {
	return core.LockerFunc(func(context.Context, string, ...core.Option) (*core.Lease, error) { return nil, err })
}

// noOpLocker admits every request without a lock.
var noOpLocker = RefusingLocker(nil)

// RecordingLocker returns a Locker that stores the last key in *key, and takes no lock.
func RecordingLocker(key *string) core.Locker {
	return core.LockerFunc(func(_ context.Context, k string, _ ...core.Option) (*core.Lease, error) {
		*key = k
		return nil, nil
	})
}

// watchedLocker reports when each Acquire begins and how it ends.
type watchedLocker struct {
	core.Locker
	calls chan struct{}
	errs  chan error
}

func (l *watchedLocker) Acquire(ctx context.Context, key string, opts ...core.Option) (*core.Lease, error) {
	l.calls <- struct{}{}
	lease, err := l.Locker.Acquire(ctx, key, opts...)
	l.errs <- err
	return lease, err
}

// wantCanceled waits until the waiter has left the queue because its client disconnected.
func (l *watchedLocker) wantCanceled(t *testing.T) {
	t.Helper()
	select {
	case err := <-l.errs:
		if !errors.Is(err, context.Canceled) {
			t.Errorf("the waiter got %v, want context.Canceled", err)
		}
	case <-time.After(waitTimeout):
		t.Error("the waiter is still in the queue")
	}
}

// alwaysDegraded marks every grant as degraded, as a fallback does in an outage.
type alwaysDegraded struct{ core.Backend }

func (b alwaysDegraded) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	grant, err := b.Backend.Acquire(ctx, h)
	grant.Degraded = "for the test"
	return grant, err
}

// Report implements driver.Reporter.
func (alwaysDegraded) Report(tell func(event any)) {
	tell(driver.BreakerEvent{From: "closed", To: "open"})
}

func hold(t *testing.T, locks *core.Locks, key string) *core.Lease {
	t.Helper()
	lease, err := locks.Acquire(t.Context(), key)
	if err != nil {
		t.Fatalf("Acquire(%q): %v", key, err)
	}
	return lease
}

func release(t *testing.T, lease *core.Lease) {
	t.Helper()
	if err := lease.Release(t.Context()); err != nil {
		t.Errorf("Release: %v", err)
	}
}

// wantFree waits until key is free, because a response may arrive before the release.
func wantFree(t *testing.T, locks *core.Locks, key string) {
	t.Helper()
	testwait.Until(t, key+" to be free", func() bool {
		lease, err := locks.Acquire(t.Context(), key)
		if err != nil {
			return false
		}
		release(t, lease)
		return true
	})
}

// wait receives from done, or fails the test with a message that includes what.
func wait(t *testing.T, what string, done <-chan struct{}) {
	t.Helper()
	select {
	case <-done:
	case <-time.After(waitTimeout):
		t.Fatalf("timed out after %v waiting for: %s", waitTimeout, what)
	}
}

// waitTimeout is how long a test waits for something that must happen.
const waitTimeout = 10 * time.Second

const keep = time.Hour

// waitForFirst keeps a retry from finding the key busy. On a loaded machine a response may be sent
// before its stored copy is written.
var waitForFirst = []core.Option{core.WithWait(waitTimeout)}

// locksOn returns locks whose keys belong to the test, and closes them when it ends.
func locksOn(t *testing.T, backend core.Backend, opts ...core.Option) *core.Locks {
	t.Helper()
	locks, err := core.New(backend, append(opts, core.WithPrefix(t.Name()+":"))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
		defer cancel()
		if err := locks.Close(ctx); err != nil {
			t.Errorf("Close: %v", err)
		}
	})
	return locks
}

// keyRecorder is a Locker that records the keys it is asked for.
type keyRecorder struct {
	core.Locker
	mu   sync.Mutex
	keys []string
}

func (r *keyRecorder) Acquire(ctx context.Context, key string, opts ...core.Option) (*core.Lease, error) {
	r.mu.Lock()
	r.keys = append(r.keys, key)
	r.mu.Unlock()
	return r.Locker.Acquire(ctx, key, opts...)
}

// take returns the keys since the last call.
func (r *keyRecorder) take() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	keys := r.keys
	r.keys = nil
	return keys
}

func newKeyRecorder(t *testing.T) *keyRecorder { return &keyRecorder{Locker: locktest.New(t)} }

// discardLogs keeps what the cases log on purpose out of the test's output.
func discardLogs(t *testing.T) {
	logtest.Capture(t) // restores the logger afterwards
	slog.SetDefault(slog.New(slog.DiscardHandler))
}

// loseOrder makes a handler lose its lease on order 42, and returns the cause that its context gives.
func loseOrder(ctx context.Context, locks *core.Locks) error {
	if err := locks.ForceRelease(context.WithoutCancel(ctx), "order:42"); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
	case <-time.After(waitTimeout):
	}
	return context.Cause(ctx)
}
