package core_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

func acquireAll(t testing.TB, l core.Locker, keys []string, opts ...core.Option) *core.MultiLease {
	t.Helper()
	m, err := core.AcquireAll(context.Background(), l, keys, opts...)
	if err != nil {
		t.Fatalf("acquire all of %q: %v", keys, err)
	}
	return m
}

func TestAcquireAll_AllOrNone(t *testing.T) {
	onLocalAndRedis(t, func(t *testing.T, b core.Backend) {
		one, two := newLocks(t, b), newLocks(t, b)
		m := acquireAll(t, one, []string{"c", "a", "b", "a"})
		var keys []string
		for _, lease := range m.Leases() {
			keys = append(keys, lease.Key())
			if lease.Fence() == 0 || lease.Remaining() <= 0 {
				t.Errorf("lease of %q: fence %d, remaining %v", lease.Key(), lease.Fence(), lease.Remaining())
			}
			if _, err := two.Acquire(t.Context(), lease.Key()); !errors.Is(err, core.ErrNotAcquired) {
				t.Errorf("acquire %q beside it: %v", lease.Key(), err)
			}
			inner, err := one.Acquire(m.Context(), lease.Key())
			if err != nil || inner.Fence() != lease.Fence() {
				t.Fatalf("reentrant acquire of %q: %v", lease.Key(), err)
			}
			release(t, inner)
		}
		if want := []string{"a", "b", "c"}; !slices.Equal(keys, want) {
			t.Errorf("leases of %q, want %q", keys, want)
		}
		again, err := core.AcquireAll(m.Context(), one, []string{"b", "d"})
		if err != nil {
			t.Fatalf("all, some of which are held by the caller: %v", err)
		}
		if err := again.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := context.Cause(m.Context()); err != nil {
			t.Fatalf("an inner release ended it: %v", err)
		}
		if err := m.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		wantErr(t, context.Cause(m.Context()), core.ErrReleased)
		wantErr(t, m.Release(t.Context()), core.ErrNotHeld)

		held := acquire(t, two, "b")
		_, err = core.AcquireAll(t.Context(), one, []string{"a", "b", "c"})
		var busy *core.NotAcquiredError
		if !errors.As(err, &busy) || busy.Key != "b" || busy.RetryAfter <= 0 {
			t.Fatalf("with one held: %v", err)
		}
		for _, free := range []string{"a", "c"} {
			release(t, acquire(t, two, free))
		}
		release(t, held)
		if n := len(one.Leases()); n != 0 {
			t.Errorf("%d leases are left", n)
		}
		if _, err := core.AcquireAll(t.Context(), one, nil); !errors.Is(err, core.ErrInvalidKey) {
			t.Errorf("no keys: %v", err)
		}
		if _, err := core.AcquireAll(t.Context(), one, []string{"a", ""}); !errors.Is(err, core.ErrInvalidKey) {
			t.Errorf("an empty key: %v", err)
		}
	})
}

// The server denies the release of one key.
func TestAcquireAll_ReleaseContinuesAfterAnError(t *testing.T) {
	s := redistest.Start(t)
	admin := s.Client()
	locks := newLocks(t, core.Redis(clientWithACL(t, s, "+@all", "~*", "&*")))
	m := acquireAll(t, locks, []string{"a", "b", "c"})
	must(t, admin.Do(t.Context(), "ACL", "SETUSER", "user", "resetkeys", "~a", "~c", "~latchkit~*").Err())
	err := m.Release(t.Context())
	wantErr(t, err, core.ErrDenied)
	var reply redis.Error
	if !errors.As(err, &reply) || !strings.Contains(reply.Error(), "NOPERM") {
		t.Errorf("the error lacks the server's reply: %v", err)
	}
	for key, want := range map[string]int64{"a": 0, "b": 1, "c": 0} {
		if n := admin.Exists(t.Context(), key).Val(); n != want {
			t.Errorf("%q: %d in the store, want %d", key, n, want)
		}
	}
}

func TestAcquireAll_SharesOneWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := core.Local()
		one, two := newLocks(t, b), newLocks(t, b)
		held := acquireAll(t, two, []string{"a", "b"})
		time.AfterFunc(200*time.Millisecond, func() { _ = held.Leases()[0].Release(context.Background()) })
		began := time.Now()
		_, err := core.AcquireAll(t.Context(), one, []string{"a", "b"}, core.WithWait(300*time.Millisecond))
		wantErr(t, err, core.ErrNotAcquired)
		if took := time.Since(began); took != 300*time.Millisecond {
			t.Errorf("AcquireAll took %v, want one wait of 300 ms for all keys", took)
		}
		_ = held.Release(t.Context())
		if n := len(one.Leases()); n != 0 {
			t.Errorf("%d leases are left", n)
		}
	})
}

// A Locker may return a nil lease for a lock that is not needed.
func TestAcquireAll_NilLeases(t *testing.T) {
	locks := newLocks(t, core.Local())
	needed := "b"
	some := core.LockerFunc(func(ctx context.Context, key string, opts ...core.Option) (*core.Lease, error) {
		if key != needed {
			return nil, nil
		}
		return locks.Acquire(ctx, key, opts...)
	})
	for _, needed = range []string{"b", "none"} {
		ctx, cancel := context.WithCancelCause(t.Context())
		m, err := core.AcquireAll(ctx, some, []string{"a", "b", "c"})
		if err != nil {
			t.Fatal(err)
		}
		if _, held := core.FromContext(m.Context()); held != (needed == "b") || m.Context().Err() != nil {
			t.Errorf("the context has a lease: %v, and the error %v; want %v and no error", held, m.Context().Err(), needed == "b")
		}
		if err := m.Release(t.Context()); err != nil {
			t.Error(err)
		}
		wantErr(t, context.Cause(m.Context()), core.ErrReleased)
		if m, err = core.AcquireAll(ctx, some, []string{"a", "b", "c"}); err != nil {
			t.Fatal(err)
		}
		stopped := errors.New("stopped")
		cancel(stopped)
		wantErr(t, context.Cause(m.Context()), stopped)
		if err := m.Release(t.Context()); err != nil {
			t.Error(err)
		}
	}
}

func TestAcquireAll_MaxHoldEndsDuringTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local())
		defer release(t, acquire(t, locks, "b"))

		_, err := core.AcquireAll(t.Context(), locks, []string{"a", "b"}, core.WithMaxHold(time.Second), core.WithWait(time.Minute))
		wantErr(t, err, core.ErrMaxHold)
		if errors.Is(err, context.Canceled) || errors.Is(err, core.ErrNotAcquired) {
			t.Errorf("got %v, want only ErrMaxHold", err)
		}
		release(t, acquire(t, locks, "a"))
	})
}

func TestAcquireAll_ExportsEveryKey(t *testing.T) {
	m := acquireAll(t, newLocks(t, core.Local()), []string{"a", "b", "c"})
	defer m.Release(t.Context())
	if tokens := core.ExportOwners(m.Context(), secret, time.Minute); len(tokens) != 3 {
		t.Errorf("%d tokens, want 3", len(tokens))
	}
}

// The first lease expires while a slow Locker is still returning it.
func TestAcquireAll_LeaseIsLostOnArrival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := newLocks(t, core.Local(), core.WithTTL(time.Second), core.WithoutRenewal())
		slow := core.LockerFunc(func(ctx context.Context, key string, opts ...core.Option) (*core.Lease, error) {
			if key == "a" {
				defer time.Sleep(time.Second)
			}
			return locks.Acquire(ctx, key, opts...)
		})
		_, err := core.AcquireAll(t.Context(), slow, []string{"a", "b"})
		wantErr(t, err, core.ErrLost)
	})
}
