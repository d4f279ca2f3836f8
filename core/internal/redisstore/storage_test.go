package redisstore_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// Two services share a server, each with an ACL rule for its own prefix. Neither can touch the
// other's locks.
func TestACL_SeparatesPrefixes(t *testing.T) {
	ctx := t.Context()
	s := redistest.Start(t)
	if s.Before(6, 2) {
		t.Skip("NOT TESTED: this Redis has no rules for channels")
	}
	shop := open(t, clientWithACL(t, s, "shop", "+@all", "-@dangerous", "~shop:*", "&shop:*"))
	otherService := clientWithACL(t, s, "blog", "+@all", "-@dangerous", "~blog:*", "&blog:*")

	short, long := hold("order:42"), hold(strings.Repeat("long", 300))
	for _, h := range []*driver.Hold{&short, &long} {
		h.Key.Prefix = "shop:"
		*h = acquire(t, shop, *h)
		waiter := waiting(hold(h.Key.Name))
		waiter.Key = h.Key
		_, err := shop.Acquire(ctx, waiter)
		want(t, err, driver.ErrNotAcquired)
	}
	h := hold("warm")
	h.Key.Prefix = "shop:"
	must(t, release(shop, acquire(t, shop, h))) // creates the fence counter

	keys := s.Client().Keys(ctx, "*").Val()
	if len(keys) < 5 {
		t.Fatalf("the keys are %q, want locks, queues and a counter", keys)
	}
	for _, key := range keys {
		if ttl := s.Client().PTTL(ctx, key).Val(); !strings.HasPrefix(key, "shop:") || ttl <= 0 {
			t.Errorf("%q lives for %v", key, ttl)
		}
		for what, err := range map[string]error{
			"read":      otherService.Get(ctx, key).Err(),
			"set":       otherService.Set(ctx, key, "9007199254740993", 0).Err(),
			"delete":    otherService.Del(ctx, key).Err(),
			"make hash": otherService.HSet(ctx, key, "a", "b").Err(),
			"publish":   otherService.Publish(ctx, key, "").Err(),
			"subscribe": subscribe(t, otherService, key),
		} {
			if err == nil || !strings.Contains(err.Error(), "NOPERM") {
				t.Errorf("another service may %s %q: %v", what, key, err)
			}
		}
	}
	_, err := open(t, otherService).Acquire(ctx, hold("order:42"))
	want(t, err, driver.ErrDenied)
	must(t, release(shop, short))
	must(t, release(shop, long))
}

func subscribe(t *testing.T, rdb *redis.Client, channel string) error {
	sub := rdb.Subscribe(t.Context(), channel)
	defer sub.Close()
	_, err := sub.Receive(t.Context())
	return err
}

// An impossible counter value is rejected, because all later tokens would be equal.
func TestFence_InvalidCounter(t *testing.T) {
	ctx := t.Context()
	rdb := redistest.Start(t).Client()
	store := open(t, rdb)
	must(t, release(store, acquire(t, store, hold("k"))))
	counter := rdb.Keys(ctx, "latchkit~fence*").Val()[0]
	for _, value := range []string{"9007199254740993", "99999999999999999999", "none", "-"} {
		rdb.Set(ctx, counter, value, time.Hour)
		shared := hold("k")
		shared.Kind = driver.Shared
		for _, h := range []driver.Hold{hold("k"), waiting(hold("k")), shared} {
			if _, err := store.Acquire(ctx, h); err == nil || !strings.Contains(err.Error(), counter) {
				t.Errorf("with the counter at %q: %v", value, err)
			} else {
				want(t, err, driver.ErrConflict)
			}
			if rdb.Exists(ctx, "k").Val() != 0 {
				t.Errorf("with the counter at %q a lock stays behind", value)
			}
		}
	}
	rdb.Del(ctx, counter)
	must(t, release(store, acquire(t, store, hold("k"))))
}

// Tokens grow across deletion, expiry, a clock that is set back, and a restart.
func TestFence_AlwaysGrows(t *testing.T) {
	s := redistest.Start(t, redistest.WithFaketime("+1h"), redistest.WithPersistence())
	admin, store := s.Client(), open(t, s.Client())
	last := int64(0)
	next := func(h driver.Hold) driver.Hold {
		t.Helper()
		eventually(t, "a server that serves", func() bool {
			grant, err := store.Acquire(t.Context(), h)
			h.Fence = grant.Fence
			return err == nil
		})
		if h.Fence <= last {
			t.Errorf("fence %d after %d", h.Fence, last)
		}
		last = h.Fence
		return h
	}
	for range 3 {
		for _, h := range []driver.Hold{hold("k"), waiting(hold("k"))} {
			must(t, release(store, next(h)))
			next(h)
			admin.Del(t.Context(), "k")
			next(h)
			must(t, store.ForceRelease(t.Context(), h.Key))
			h.TTL = 10 * time.Millisecond
			next(h)
			must(t, release(store, next(hold("k"))))
		}
		s.SetClock("+30m") // back
	}
	s.Restart()
	must(t, release(store, next(hold("k"))))
}

// A value that is not a lock is left alone. Another library's lock counts as held.
func TestForeignValues(t *testing.T) {
	ctx := t.Context()
	rdb := redistest.Start(t).Client()
	store := open(t, rdb)
	for name, set := range map[string]func(key string) error{
		"list":               func(k string) error { return rdb.RPush(ctx, k, "a").Err() },
		"string without TTL": func(k string) error { return rdb.Set(ctx, k, "a", 0).Err() },
		"our word":           func(k string) error { return rdb.Set(ctx, k, "latchkit ", 0).Err() },
		"set of scores": func(k string) error {
			return errors.Join(rdb.ZAdd(ctx, k, redis.Z{Score: 1, Member: "a"}).Err(), rdb.Expire(ctx, k, time.Hour).Err())
		},
	} {
		must(t, set(name))
		before := rdb.Dump(ctx, name).Val()
		shared := hold(name)
		shared.Kind = driver.Shared
		for _, h := range []driver.Hold{hold(name), waiting(hold(name)), shared} {
			_, err := store.Acquire(ctx, h)
			want(t, err, driver.ErrConflict)
			want(t, release(store, h), driver.ErrTaken)
		}
		_, err := store.Inspect(ctx, driver.Key{Name: name})
		want(t, err, driver.ErrConflict)
		want(t, store.ForceRelease(ctx, driver.Key{Name: name}), driver.ErrConflict)
		if rdb.Dump(ctx, name).Val() != before {
			t.Errorf("%s was touched", name)
		}
	}

	must(t, rdb.Set(ctx, "theirs", "5a5b", time.Minute).Err())
	for _, h := range []driver.Hold{hold("theirs"), waiting(hold("theirs"))} {
		_, err := store.Acquire(ctx, h)
		var busy *driver.NotAcquiredError
		if !errors.As(err, &busy) || !busy.Silent || busy.RetryAfter < 50*time.Second {
			t.Errorf("beside another library's lock: %+v", err)
		}
	}
	info, err := store.Inspect(ctx, driver.Key{Name: "theirs"})
	if err != nil || !info.Foreign || !info.Held {
		t.Errorf("inspect: %+v, %v", info, err)
	}
	must(t, store.ForceRelease(ctx, driver.Key{Name: "theirs"}))
	must(t, release(store, acquire(t, store, hold("theirs"))))
}

// GET shows who holds the lock and since when.
func TestValueIsReadable(t *testing.T) {
	rdb := redistest.Start(t).Client()
	h := hold("order:42")
	h.Label = "pay@web-1"
	acquire(t, open(t, rdb), h)
	value := rdb.Get(t.Context(), "order:42").Val()
	if !strings.Contains(value, "latchkit exclusive "+h.Owner) || !strings.Contains(value, "pay@web-1") ||
		!strings.Contains(value, h.Since.UTC().Format("2006-01-02T15:04")) {
		t.Errorf("the lock is %q", value)
	}
}

// One reader stays while others complete. Their expired completions do not accumulate.
func TestShared_ExpiredCompletionsAreRemoved(t *testing.T) {
	server := redistest.Start(t)
	s := open(t, server.Client())
	reader := hold("k")
	reader.Kind = driver.Shared
	acquire(t, s, reader)
	for range 3 {
		reader.Owner = driver.NewOwner()
		h := acquire(t, s, reader)
		_, err := s.Release(t.Context(), h, driver.After{Keep: 10 * time.Millisecond, Result: []byte("result")})
		must(t, err)
		time.Sleep(20 * time.Millisecond)
	}
	reader.Owner = driver.NewOwner()
	must(t, release(s, acquire(t, s, reader)))
	if left := server.Client().ZRange(t.Context(), "k", 0, -1).Val(); len(left) > 1 {
		t.Errorf("one reader is left, and the key has %q", left)
	}
}

// The last reader releases after its TTL, as a paused process does. The waiter is still woken.
func TestShared_LateReleaseDeletesKey(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		server := redistest.Start(t)
		s := open(t, server.Client())
		long, short, writer := hold("k"), hold("k"), waiting(hold("k"))
		long.Kind, short.Kind, short.TTL = driver.Shared, driver.Shared, 500*time.Millisecond
		long, short = acquire(t, s, long), acquire(t, s, short)
		turns := watch(t, s, writer.Key)
		_, err := s.Acquire(t.Context(), writer)
		want(t, err, driver.ErrNotAcquired)
		must(t, release(s, long))
		eventually(t, "the end of the other's time", func() bool {
			info, err := s.Inspect(t.Context(), short.Key)
			return err == nil && !info.Held
		})
		want(t, release(s, short), driver.ErrGone)
		if server.Client().Exists(t.Context(), "k").Val() != 0 {
			t.Error("the key is left, and nobody has it")
		}
		awaitTurn(t, turns, writer.Turn)
	})
}

// Two permits are released before the first waiter acquires. The second waiter is woken too.
func TestLimited_WakesNextWaiter(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		s := open(t, redistest.Start(t).Client())
		permit := func() driver.Hold {
			h := waiting(hold("k"))
			h.Kind, h.Limit, h.Fair = driver.Limited, 2, true
			return h
		}
		held := []driver.Hold{acquire(t, s, permit()), acquire(t, s, permit())}
		first, second := permit(), permit()
		for _, h := range []driver.Hold{first, second} {
			_, err := s.Acquire(t.Context(), h)
			want(t, err, driver.ErrNotAcquired)
		}
		turns := watch(t, s, first.Key)
		for _, h := range held {
			must(t, release(s, h))
		}
		acquire(t, s, first)
		awaitTurn(t, turns, second.Turn)
	})
}

// A writer waits for two readers. When the one with the longer TTL leaves, the writer is woken, so
// that it waits only for the shorter TTL of the other, which may have crashed.
func TestShared_ReleaseWakesWriter(t *testing.T) {
	s := open(t, redistest.Start(t).Client())
	long, short, writer := hold("k"), hold("k"), waiting(hold("k"))
	long.Kind, short.Kind, short.TTL = driver.Shared, driver.Shared, 10*time.Second
	long = acquire(t, s, long)
	acquire(t, s, short)
	_, err := s.Acquire(t.Context(), writer)
	want(t, err, driver.ErrNotAcquired)
	turns := watch(t, s, writer.Key)
	must(t, release(s, long))
	awaitTurn(t, turns, writer.Turn)
}
