package core_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// newLocks returns an engine that is closed with the test.
func newLocks(t testing.TB, b core.Backend, opts ...core.Option) *core.Locks {
	t.Helper()
	locks, err := core.New(b, opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		defer cancel()
		locks.Close(ctx)
	})
	return locks
}

// newChildLocks returns the engine of a child process, after it has made a first call to Redis.
// That call costs far more CPU than later ones. On a busy machine it can time out or outlast a short
// TTL, so it must not be a call that the test depends on.
func newChildLocks(t testing.TB, rdb *redis.Client, ttl time.Duration) *core.Locks {
	t.Helper()
	locks := newLocks(t, core.Redis(rdb), core.WithTTL(ttl))
	testwait.Until(t, "Redis replies to the child process", func() bool {
		_, err := locks.Inspect(t.Context(), "first call")
		return err == nil
	})
	return locks
}

func acquire(t testing.TB, l core.Locker, key string, opts ...core.Option) *core.Lease {
	t.Helper()
	lease, err := l.Acquire(context.Background(), key, opts...)
	if err != nil {
		t.Fatalf("acquire %q: %v", key, err)
	}
	return lease
}

func release(t testing.TB, lease *core.Lease) {
	t.Helper()
	if err := lease.Release(context.Background()); err != nil {
		t.Fatalf("release %q: %v", lease.Key(), err)
	}
}

func wantErr(t testing.TB, err error, targets ...error) {
	t.Helper()
	for _, target := range targets {
		if !errors.Is(err, target) {
			t.Fatalf("got %v, want %v", err, target)
		}
	}
}

// eventually polls until ok, for at most limit.
func eventually(t testing.TB, limit time.Duration, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(limit); !ok(); {
		if time.Now().After(end) {
			t.Fatalf("not within %v: %s", limit, what)
		}
		time.Sleep(time.Millisecond)
	}
}

// hookedBackend is a Backend with a hook. If before returns an error, the call fails with it.
type hookedBackend struct {
	core.Backend
	before func(call string, h driver.Hold) error
}

func (b hookedBackend) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if err := b.before("acquire", h); err != nil {
		return driver.Grant{}, err
	}
	return b.Backend.Acquire(ctx, h)
}

func (b hookedBackend) Extend(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if err := b.before("extend", h); err != nil {
		return driver.Grant{}, err
	}
	return b.Backend.Extend(ctx, h)
}

func (b hookedBackend) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	if err := b.before("release", h); err != nil {
		return false, err
	}
	return b.Backend.Release(ctx, h, after)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// clientWithACL returns a client for a Redis user that has only these ACL rules.
func clientWithACL(t *testing.T, s *redistest.Server, rules ...string) *redis.Client {
	t.Helper()
	s.SetUser("user", append([]string{"reset", "on", ">pass"}, rules...)...)
	return s.NewClient(func(o *redis.Options) { o.Username, o.Password = "user", "pass" })
}

// localWithLatency returns a Local backend whose calls take d.
func localWithLatency(d time.Duration) hookedBackend {
	return withLatency(core.Local(), d)
}

// withLatency delays each call of b by d.
func withLatency(b core.Backend, d time.Duration) hookedBackend {
	return hookedBackend{b, func(string, driver.Hold) error {
		time.Sleep(d)
		return nil
	}}
}

// onLocalAndRedis runs test on Local and on a single Redis server.
func onLocalAndRedis(t *testing.T, test func(t *testing.T, b core.Backend)) {
	t.Run("local", func(t *testing.T) { test(t, core.Local()) })
	t.Run("redis", func(t *testing.T) { test(t, core.Redis(redistest.Start(t).Client())) })
}

// awaitQueued waits until the backend's wait queue for key has one waiter.
func awaitQueued(t *testing.T, locks *core.Locks, key string) {
	t.Helper()
	testwait.Until(t, "a waiter is queued", func() bool {
		info, err := locks.Inspect(t.Context(), key)
		return err == nil && info.Waiters == 1
	})
}

// lockModes has the option for each lock mode.
var lockModes = map[string]core.Option{"mutex": nil, "fair": core.WithFair(), "reader": core.WithShared(), "permit": core.WithLimit(1)}

// runInBubble runs a subtest under synctest.
func runInBubble(t *testing.T, name string, test func(t *testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

// wantLostWithin waits until the lease's context ends, and checks that the lease is lost.
func wantLostWithin(t *testing.T, lease *core.Lease, limit time.Duration) {
	t.Helper()
	select {
	case <-lease.Context().Done():
	case <-time.After(limit):
		t.Fatalf("the lease's context is alive after %v, want it to end with ErrLost", limit)
	}
	wantErr(t, context.Cause(lease.Context()), core.ErrLost)
}

// startWaiter lets a caller wait for "k", and returns a function that awaits its result. It needs synctest.
func startWaiter(t *testing.T, locks *core.Locks, opts ...core.Option) func() (*core.Lease, error) {
	var lease *core.Lease
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		lease, err = locks.Acquire(t.Context(), "k", append(opts, core.WithWait(time.Second))...)
	}()
	synctest.Wait()

	return func() (*core.Lease, error) {
		<-done
		return lease, err
	}
}

// handOff passes a lease on "k" that was just granted to a waiter, and returns the waiter's lease.
func handOff(t *testing.T, locks *core.Locks, lease *core.Lease, opts ...core.Option) *core.Lease {
	t.Helper()
	result := startWaiter(t, locks, opts...)
	time.Sleep(time.Millisecond)
	release(t, lease)

	next, err := result()
	must(t, err)
	if next.Owner() != lease.Owner() {
		t.Fatal("the lock went through the backend, want a hand-off")
	}
	return next
}

// takeKey gives "k" to another process, without notifying its holders.
func takeKey(t *testing.T, store core.Backend) *core.Lease {
	t.Helper()
	remote := newLocks(t, store)
	must(t, remote.ForceRelease(t.Context(), "k"))
	return acquire(t, remote, "k")
}

// wantResultOnlyFor checks that "k" is completed, and that only callers with fingerprint get its result.
func wantResultOnlyFor(t *testing.T, locks *core.Locks, fingerprint, result string) {
	t.Helper()
	wantResult(t, completedState(t, locks, "k", core.WithFingerprint(fingerprint)), result)
	if other := completedState(t, locks, "k", core.WithFingerprint("not "+fingerprint)); !other.Mismatch || other.Result != nil {
		t.Errorf("different work got Mismatch %v and the result %q, want true and none", other.Mismatch, other.Result)
	}
}
