package locktest_test

import (
	"context"
	"errors"
	"testing"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
)

// A unit test of code that takes a core.Locker.
func ExampleNew() {
	pay := func(ctx context.Context, locker core.Locker, order string) error {
		return core.Do(ctx, locker, "order:"+order, func(context.Context) error { return nil })
	}
	_ = func(t *testing.T) {
		locker := locktest.New(t) // in memory; the test fails if a lease is never released
		if err := pay(t.Context(), locker, "42"); err != nil {
			t.Error(err)
		}
	}
	// Output:
}

// Work must stop when its lease is lost.
func ExampleLose() {
	_ = func(t *testing.T) {
		locks := locktest.New(t)
		err := core.Do(t.Context(), locks, "order:42", func(ctx context.Context) error {
			locktest.Lose(t, locks, "order:42")
			return ctx.Err()
		})
		if !errors.Is(err, core.ErrLost) {
			t.Errorf("got %v, want ErrLost", err)
		}
	}
	// Output:
}

// A payment must refuse a lock that excludes only within its own process.
func ExampleNewDegraded() {
	errDegraded := errors.New("try again later")
	pay := func(ctx context.Context, locker core.Locker, order string) error {
		return core.Do(ctx, locker, "order:"+order, func(ctx context.Context) error {
			if lease, _ := core.FromContext(ctx); lease.Degraded() {
				return errDegraded
			}
			return nil
		})
	}
	_ = func(t *testing.T) {
		if err := pay(t.Context(), locktest.NewDegraded(t), "42"); !errors.Is(err, errDegraded) {
			t.Errorf("got %v", err)
		}
	}
	// Output:
}

// The conformance test of a custom Backend.
func ExampleRun() {
	_ = func(t *testing.T) {
		locktest.Run(t, func(t *testing.T) core.Backend { return core.Local() })
	}
	// Output:
}
