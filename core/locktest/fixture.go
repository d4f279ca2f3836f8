package locktest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// fixture is the backend of one test case, with the suite's helpers.
type fixture struct {
	*testing.T
	backend core.Backend
	owners  int // of crashed processes
}

func (f *fixture) engine(opts ...core.Option) *core.Locks {
	f.Helper()
	return engine(f.T, f.backend, opts...)
}

func (f *fixture) acquire(l core.Locker, key string, opts ...core.Option) *core.Lease {
	f.Helper()
	lease, err := l.Acquire(f.Context(), key, opts...)
	if err != nil {
		f.Fatalf("acquire %q: %v", key, err)
	}
	return lease
}

func (f *fixture) release(lease *core.Lease) {
	f.Helper()
	if err := lease.Release(context.Background()); err != nil {
		f.Fatalf("release %q: %v", lease.Key(), err)
	}
}

func (f *fixture) wantBusy(l core.Locker, key string, opts ...core.Option) *core.NotAcquiredError {
	f.Helper()
	lease, err := l.Acquire(f.Context(), key, opts...)
	if err == nil {
		lease.Release(context.Background())
		f.Fatalf("acquire %q: got a lease, want ErrNotAcquired", key)
	}

	var busy *core.NotAcquiredError
	if !errors.Is(err, core.ErrNotAcquired) || !errors.As(err, &busy) {
		f.Fatalf("acquire %q: %v, want ErrNotAcquired", key, err)
	}
	return busy
}

func (f *fixture) want(err, target error) {
	f.Helper()
	if !errors.Is(err, target) {
		f.Fatalf("got %v, want %v", err, target)
	}
}

// eventually polls until ok, for at most 10 s.
func (f *fixture) eventually(what string, ok func() bool) {
	f.Helper()
	for end := time.Now().Add(10 * time.Second); !ok(); {
		if time.Now().After(end) {
			f.Fatalf("timed out waiting until %s", what)
		}
		time.Sleep(time.Millisecond)
	}
}

func (f *fixture) wantEnded(lease *core.Lease, cause error) {
	f.Helper()
	select {
	case <-lease.Context().Done():
		f.want(context.Cause(lease.Context()), cause)
	case <-time.After(10 * time.Second):
		f.Fatalf("the lease's context never ended, want %v", cause)
	}
}

// wakeTimeout is how long a waiter may take after it is woken. It is shorter than the poll
// interval.
const wakeTimeout = 900 * time.Millisecond

// requireMode skips the test if the backend does not support the lock mode that opts select.
func (f *fixture) requireMode(opts ...core.Option) {
	f.Helper()
	lease, err := f.engine().Acquire(f.Context(), "probe", opts...)
	if errors.Is(err, core.ErrInvalidOption) {
		f.Skipf("not supported: %v", err)
	}
	if err != nil {
		f.Fatal(err)
	}

	f.release(lease)
}

// acquireAsync acquires the key "k" in the background.
func (f *fixture) acquireAsync(l core.Locker, opts ...core.Option) <-chan *core.Lease {
	return f.acquireKeyAsync(l, "k", opts...)
}

func (f *fixture) acquireKeyAsync(l core.Locker, key string, opts ...core.Option) <-chan *core.Lease {
	got := make(chan *core.Lease, 1)
	go func() {
		lease, err := l.Acquire(f.Context(), key, opts...)
		if err != nil && f.Context().Err() == nil {
			f.Errorf("acquire in the background: %v", err)
		}
		got <- lease
	}()
	return got
}

// awaitLease waits for the result of acquireAsync.
func (f *fixture) awaitLease(d time.Duration, got <-chan *core.Lease) *core.Lease {
	f.Helper()
	select {
	case lease := <-got:
		if lease == nil {
			f.FailNow()
		}
		return lease
	case <-time.After(d):
		f.Fatalf("the waiter is still waiting after %v, want it to have the lock", d)
		return nil
	}
}

// awaitWaiters waits until n engines wait for the key "k". It needs a count of waiters.
func (f *fixture) awaitWaiters(l *core.Locks, n int) {
	f.Helper()
	f.eventually("the waiters are known", func() bool {
		info, err := l.Inspect(f.Context(), "k")
		return err == nil && info.Waiters >= n
	})
}

// holdAndCrash acquires h as a process that then dies.
func (f *fixture) holdAndCrash(h driver.Hold) {
	f.Helper()
	f.owners++
	h.Owner = fmt.Sprintf("%032x", f.owners)
	if _, err := f.backend.Acquire(f.Context(), h); err != nil {
		f.Fatalf("%v of %q: %v", h.Kind, h.Key, err)
	}
}

// lockModes holds the options that select each lock mode.
var lockModes = map[string][]core.Option{"exclusive": nil, "shared": {core.WithShared()}, "limited": {core.WithLimit(2)},
	"fair": {core.WithFair()}}

// supportedModes returns the entries of lockModes that the backend supports.
func (f *fixture) supportedModes() map[string][]core.Option {
	f.Helper()
	supported := maps.Clone(lockModes)
	locks := f.engine()
	for name, opts := range lockModes {
		lease, err := locks.Acquire(f.Context(), "probe", opts...)
		switch {
		case err == nil:
			f.release(lease)
		case errors.Is(err, core.ErrInvalidOption):
			delete(supported, name)
		default:
			f.Fatalf("Acquire in the mode %s returned %v, want a lease or ErrInvalidOption", name, err)
		}
	}
	return supported
}

// requireInspect skips the test unless the backend supports Inspect and ForceRelease. Call it before
// anything is held.
func (f *fixture) requireInspect() (countsWaiters bool) {
	f.Helper()
	canInspect, countsWaiters := f.probeInspect()
	if !canInspect {
		f.Skip("this backend does not support Inspect")
	}
	return countsWaiters
}

// requireWaiterCount skips the test unless Inspect counts waiters. Call it before anything is held.
func (f *fixture) requireWaiterCount() {
	f.Helper()
	if countsWaiters := f.requireInspect(); !countsWaiters {
		f.Skip("this backend does not count waiters")
	}
}

// probeInspect reports whether the backend supports Inspect, and whether it counts waiters. An
// unavailable backend is retried, and fails the test if it stays unavailable.
func (f *fixture) probeInspect() (canInspect, countsWaiters bool) {
	f.Helper()
	locks := f.engine()
	f.eventually("the backend inspects a free key", func() bool {
		info, err := locks.Inspect(f.Context(), "probe")
		if err != nil && !errors.Is(err, core.ErrInvalidOption) && !errors.Is(err, core.ErrUnavailable) {
			f.Fatal(err)
		}
		canInspect, countsWaiters = err == nil, err == nil && info.Waiters >= 0
		return !errors.Is(err, core.ErrUnavailable)
	})
	return canInspect, countsWaiters
}

func (f *fixture) isFree(l core.Locker, key string) bool {
	f.Helper()
	lease, err := l.Acquire(f.Context(), key)
	if err == nil {
		f.release(lease)
	} else if !errors.Is(err, core.ErrNotAcquired) {
		f.Fatal(err)
	}
	return err == nil
}
