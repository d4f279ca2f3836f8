package redisstore_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/redisstore"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// onEachGrantPath runs test on an empty server, for each way in which the key "k" can be granted.
func onEachGrantPath(t *testing.T, test func(t *testing.T, rdb *redis.Client, store driver.Backend, h driver.Hold)) {
	t.Parallel()
	rdb := redistest.Start(t).Client()
	for _, path := range []struct {
		name  string
		store driver.Backend
		hold  driver.Hold
	}{
		{"plain", open(t, rdb), hold("k")},
		{"fair", open(t, rdb), scriptedHold("k", driver.Exclusive, true)},
		{"shared", open(t, rdb), scriptedHold("k", driver.Shared, false)},
		{"limited", open(t, rdb), scriptedHold("k", driver.Limited, false)},
		{"timestamp", redisstore.NewTimestamp(rdb), hold("k")},
	} {
		t.Run(path.name, func(t *testing.T) {
			must(t, rdb.FlushAll(t.Context()).Err())
			test(t, rdb, path.store, path.hold)
		})
	}
}

// The conformance suite cannot wait for long periods, so this test reads when the keys expire.
func TestHold_KeysLastAsLongAsPromised(t *testing.T) {
	onEachGrantPath(t, func(t *testing.T, rdb *redis.Client, store driver.Backend, h driver.Hold) {
		lasts := func(name string, period time.Duration, call func() error) {
			t.Helper()
			h.TTL = period
			deadline := time.Now().Add(period - period/10_000) // Redis has its own clock
			must(t, call())

			var busy *driver.NotAcquiredError
			if _, err := store.Acquire(t.Context(), hold("k")); !errors.As(err, &busy) || busy.RetryAfter < time.Until(deadline) {
				t.Errorf("after %s: another owner got %v, want a refusal for %v", name, err, period)
			}

			keys, err := rdb.Keys(t.Context(), "*").Result()
			must(t, err)
			for _, key := range keys {
				isCounter := strings.HasPrefix(key, driver.ReservedPrefix+"fence")
				if left := rdb.PTTL(t.Context(), key).Val(); !isCounter && left < time.Until(deadline) {
					t.Errorf("after %s: %q expires in %v, want at least %v", name, key, left, period)
				}
			}
		}
		take := func() error { return errorOf(store.Acquire(t.Context(), h)) }
		complete := func() error { return errorOf(store.Release(t.Context(), h, driver.After{Keep: h.TTL, Late: true})) }

		lasts("Acquire", time.Hour, take)
		lasts("a repeated Acquire", 2*time.Hour, take) // as when a fallback restores the hold
		lasts("Extend", 3*time.Hour, func() error { return errorOf(store.Extend(t.Context(), h)) })
		lasts("the completion", 4*time.Hour, complete)
		must(t, rdb.FlushAll(t.Context()).Err())
		lasts("a late completion", 5*time.Hour, complete)
	})
}

// The last token is ahead of the clock, as after the clock was set back. The holders then end without
// a renewal or a release, which would save their tokens.
func TestFence_GrowsAheadOfTheClock(t *testing.T) {
	onEachGrantPath(t, func(t *testing.T, rdb *redis.Client, store driver.Backend, h driver.Hold) {
		last := acquire(t, store, h)
		last.Fence += time.Hour.Microseconds()
		must(t, release(store, last))

		for range 2 {
			h.Owner = driver.NewOwner()
			next := acquire(t, store, h)
			wantHigherFence(t, next.Fence, last.Fence)
			must(t, rdb.Del(t.Context(), "k").Err())
			last = next
		}
	})
}
