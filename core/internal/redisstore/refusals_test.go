package redisstore_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// A user that lacks a command gets no lock, and leaves none behind.
func TestACL_DeniedLeavesNoLock(t *testing.T) {
	s := redistest.Start(t)
	admin := s.Client()
	for _, command := range []string{"-time", "-mget", "-pttl", "-zadd", "-zrem", "-type", "-set"} {
		store := open(t, clientWithACL(t, s, "user", "+@all", command, "~*", "&*"))
		for _, h := range []driver.Hold{hold("k"), waiting(hold("k"))} {
			if grant, err := store.Acquire(t.Context(), h); err == nil {
				h.Fence = grant.Fence
				must(t, release(store, h))
			} else {
				want(t, err, driver.ErrDenied)
			}
			if admin.Exists(t.Context(), "k").Val() != 0 {
				t.Errorf("%s: the lock stays behind", command)
			}
		}
	}
}

// A full server grants no new locks, but holders can still renew, release and complete.
func TestRelease_OnFullServer(t *testing.T) {
	s := redistest.Start(t)
	admin, store := s.Client(), open(t, s.Client())
	var holds []driver.Hold
	for i := range 60 {
		h := hold(fmt.Sprint("k", i))
		if i%3 == 1 {
			h.Kind = driver.Shared
		}
		holds = append(holds, acquire(t, store, h))
	}
	must(t, admin.ConfigSet(t.Context(), "maxmemory", "1").Err())
	_, err := store.Acquire(t.Context(), hold("new"))
	want(t, err, driver.ErrUnavailable)
	for i, h := range holds {
		_, err := store.Extend(t.Context(), h)
		must(t, err)
		after := driver.After{}
		if i%2 == 0 {
			after = driver.After{Keep: time.Minute, Result: []byte("result")}
		}
		if _, err := store.Release(t.Context(), h, after); err != nil {
			t.Errorf("release %+v of a %v hold: %v", after, h.Kind, err)
		}
		if kept := admin.Exists(t.Context(), h.Key.Name).Val() == 1; kept != (i%2 == 0) {
			t.Errorf("released with %+v, a %v hold is kept: %v", after, h.Kind, kept)
		}
	}
}

// A full server still reports completed work, so that it does not run again.
func TestAcquire_CompletedOnFullServer(t *testing.T) {
	s := redistest.Start(t)
	store := open(t, s.Client())
	h := hold("k")
	_, err := store.Acquire(t.Context(), h)
	must(t, err)
	must(t, s.Client().ConfigSet(t.Context(), "maxmemory", "1").Err())
	_, err = store.Release(t.Context(), h, driver.After{Keep: time.Minute})
	must(t, err)
	shared := waiting(hold("k"))
	shared.Kind = driver.Shared
	for _, h := range []driver.Hold{hold("k"), waiting(hold("k")), shared} {
		_, err := store.Acquire(t.Context(), h)
		if busy := (*driver.NotAcquiredError)(nil); !errors.As(err, &busy) || !busy.Completed {
			t.Errorf("got %v, want completed", err)
		}
	}
}
