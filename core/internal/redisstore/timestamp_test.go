package redisstore_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/redisstore"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// legacyLock is a client of the legacy protocol, with plain SETNX, GET, GETSET and DEL.
type legacyLock struct {
	rdb  redis.Cmdable
	key  string
	ttl  time.Duration
	ends int64
}

func (o *legacyLock) now(ctx context.Context) int64 { return o.rdb.Time(ctx).Val().UnixMilli() }

// try acquires the lock if it is free or has expired.
func (o *legacyLock) try(ctx context.Context) bool {
	o.ends = o.now(ctx) + o.ttl.Milliseconds()
	if o.rdb.SetNX(ctx, o.key, o.ends, 0).Val() {
		return true
	}
	previous, err := o.rdb.Get(ctx, o.key).Int64()
	now := o.now(ctx)
	if err != nil || previous >= now {
		return false
	}
	o.ends = now + o.ttl.Milliseconds()
	found, err := o.rdb.GetSet(ctx, o.key, o.ends).Int64()
	return err == nil && found == previous
}

func (o *legacyLock) release(ctx context.Context) {
	if o.now(ctx) <= o.ends { // otherwise another client may hold it by now
		o.rdb.Del(ctx, o.key)
	}
}

// Legacy and new clients exclude each other. A crashed holder is replaced, and a late one learns of
// its loss.
func TestTimestamp_ExcludesLegacyClient(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		ctx := t.Context()
		rdb := redistest.Start(t).Client()
		store := redisstore.NewTimestamp(rdb)
		old := &legacyLock{rdb: rdb, key: "k", ttl: time.Second}

		h := acquire(t, store.Store, hold("k"))
		if old.try(ctx) {
			redistest.Strict(t).Error("the legacy client has acquired a key that is held")
		}
		if ttl := rdb.PTTL(ctx, "k").Val(); ttl < 69*time.Second || ttl > 71*time.Second {
			t.Errorf("a lock of a minute stays for %v, want 10 s more", ttl)
		}
		must(t, release(store.Store, h))
		if !old.try(ctx) {
			t.Fatal("the legacy client has not acquired a free key")
		}
		_, err := store.Acquire(ctx, hold("k"))
		var busy *driver.NotAcquiredError
		if !errors.As(err, &busy) || !busy.Silent || busy.RetryAfter > old.ttl {
			t.Errorf("beside the legacy client: %+v", err)
		}

		short := hold("k")
		short.TTL = time.Second
		eventually(t, "the legacy client's lock ends", func() bool { _, err := store.Acquire(ctx, short); return err == nil })
		old.release(ctx)
		_, err = store.Extend(ctx, short)
		must(t, err)
		eventually(t, "ours ends", func() bool { return old.try(ctx) })
		want(t, release(store.Store, short), driver.ErrLost)
		if rdb.Exists(ctx, "k").Val() != 1 {
			t.Error("a late release freed the legacy client's lock")
		}
	})
}

// A different timestamp at the key ends the hold.
func TestTimestamp_Overwritten(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	rdb := redistest.Start(t).Client()
	store := redisstore.NewTimestamp(rdb)
	h := acquire(t, store.Store, hold("k"))
	late := fmt.Sprint(time.Now().UnixMilli() + 70_000)
	//nolint:staticcheck // it is the protocol's own command
	rdb.GetSet(ctx, "k", late)
	_, err := store.Extend(ctx, h)
	want(t, err, driver.ErrTaken)
	want(t, release(store.Store, h), driver.ErrTaken)
	if stored := rdb.Get(ctx, "k").Val(); stored != late {
		t.Errorf("the key holds %s, want %s", stored, late)
	}
}

// A value that is not a timestamp in milliseconds is left alone.
func TestTimestamp_OtherValues(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	rdb := redistest.Start(t).Client()
	store := redisstore.NewTimestamp(rdb)
	now := time.Now()
	for value, c := range map[any]struct {
		ttl  time.Duration
		want error
	}{
		"word":                      {0, driver.ErrConflict},
		"word with a TTL":           {time.Minute, driver.ErrNotAcquired},
		now.Unix() - 100:            {0, driver.ErrConflict}, // in seconds
		now.UnixMicro() - 100:       {0, driver.ErrConflict},
		now.UnixMilli() + 60_000:    {0, driver.ErrNotAcquired},
		now.UnixMilli() - 60_000:    {0, nil},
		now.UnixMilli() + 3_600_000: {time.Minute, driver.ErrNotAcquired},
	} {
		must(t, rdb.Set(ctx, "k", value, c.ttl).Err())
		h := hold("k")
		_, err := store.Acquire(ctx, h)
		want(t, err, c.want)
		if err != nil && rdb.Get(ctx, "k").Val() != fmt.Sprint(value) {
			t.Errorf("%v was touched", value)
		}
	}
}

// A counter guarded by both kinds of client stays exact.
func TestTimestamp_Contention(t *testing.T) {
	ctx := t.Context()
	rdb := redistest.Start(t).Client()
	store := redisstore.NewTimestamp(rdb)
	const each, rounds = 5, 15
	var wg sync.WaitGroup
	locked := func(try func() bool, free func()) {
		wg.Go(func() {
			for range rounds {
				for !try() {
					time.Sleep(2 * time.Millisecond)
				}
				n, _ := rdb.Get(ctx, "counter").Int()
				rdb.Set(ctx, "counter", n+1, 0)
				free()
			}
		})
	}
	for range each {
		old := &legacyLock{rdb: rdb, key: "k", ttl: time.Minute}
		locked(func() bool { return old.try(ctx) }, func() { old.release(ctx) })
		h := hold("k")
		locked(func() bool { _, err := store.Acquire(ctx, h); return err == nil }, func() { must(t, release(store.Store, h)) })
	}
	wg.Wait()
	if n, _ := rdb.Get(ctx, "counter").Int(); n != 2*each*rounds {
		t.Errorf("the counter is %d after %d holds", n, 2*each*rounds)
	}
}

// Timestamp and Redis see each other's locks as held, and tokens grow from one to the other.
func TestTimestamp_MigrationToRedis(t *testing.T) {
	t.Parallel()
	rdb := redistest.Start(t).Client()
	stores := []driver.Backend{redisstore.NewTimestamp(rdb), redisstore.New(rdb)}
	last := int64(0)
	for i := range 10 {
		h := hold("k")
		grant, err := stores[i%2].Acquire(t.Context(), h)
		must(t, err)
		if grant.Fence <= last {
			t.Errorf("fence %d after %d", grant.Fence, last)
		}
		last, h.Fence = grant.Fence, grant.Fence
		part := hold("k")
		if part.Join = h.Owner; i%2 == 1 { // as in a call to another service
			_, err = stores[1].Acquire(t.Context(), part)
			must(t, err)
		}
		_, err = stores[1-i%2].Acquire(t.Context(), hold("k"))
		want(t, err, driver.ErrNotAcquired)
		if i%2 == 1 {
			must(t, release(stores[1], part))
		}
		_, err = stores[i%2].Release(t.Context(), h, driver.After{})
		must(t, err)
	}
}
