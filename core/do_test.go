package core_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
)

func TestDo_AlwaysReleases(t *testing.T) {
	locks := locktest.New(t)
	boom := errors.New("boom")
	if err := core.Do(t.Context(), locks, "k", func(context.Context) error { return boom }); err != boom {
		t.Errorf("got %v, want fn's own error", err)
	}
	func() {
		defer func() {
			if recover() != "panic" {
				t.Error("the panic did not come through")
			}
		}()
		core.Do(t.Context(), locks, "k", func(context.Context) error { panic("panic") })
	}()
	ctx, cancel := context.WithCancel(t.Context())
	if err := core.Do(ctx, locks, "k", func(context.Context) error { cancel(); return nil }); err != nil {
		t.Error(err)
	}
	release(t, acquire(t, locks, "k"))
	acquired := acquire(t, locks, "held")
	ran := false
	err := core.Do(t.Context(), locks, "held", func(context.Context) error { ran = true; return nil })
	wantErr(t, err, core.ErrNotAcquired)
	if ran {
		t.Error("fn ran without the lock")
	}
	release(t, acquired)
}

func TestDo_JoinsErrLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := locktest.New(t)
		boom := errors.New("boom")
		err := core.Do(t.Context(), locks, "k", func(ctx context.Context) error {
			<-ctx.Done()
			wantErr(t, context.Cause(ctx), core.ErrLost)
			return boom
		}, core.WithTTL(time.Second), core.WithoutRenewal())
		wantErr(t, err, boom, core.ErrLost)
	})
}

// If the Locker says that no lock is needed, fn runs under the caller's context.
func TestDo_NilLease(t *testing.T) {
	none := core.LockerFunc(func(context.Context, string, ...core.Option) (*core.Lease, error) { return nil, nil })
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err := core.Do(ctx, none, "k", func(ctx context.Context) error { return ctx.Err() })
	wantErr(t, err, context.Canceled)
}
