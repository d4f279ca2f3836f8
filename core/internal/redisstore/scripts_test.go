package redisstore_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/memory"
	"github.com/latchkit/latchkit/core/internal/redisstore"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// scriptedHold returns a hold that only a script can grant, because it waits.
func scriptedHold(key string, kind driver.Kind, fair bool) driver.Hold {
	h := waiting(hold(key))
	h.Kind, h.Fair, h.Limit = kind, fair, 1000
	return h
}

// queueName returns the name of the only wait queue on the server.
func queueName(t *testing.T, rdb *redis.Client) string {
	t.Helper()
	names := rdb.Keys(t.Context(), "latchkit~line:*").Val()
	if len(names) != 1 {
		t.Fatalf("queues: %q", names)
	}
	return names[0]
}

// appendWaiters adds n waiters to a queue the way that any version does. They wait for an hour.
func appendWaiters(t *testing.T, rdb *redis.Client, queue string, kind driver.Kind, n int) {
	t.Helper()
	last := rdb.ZRangeWithScores(t.Context(), queue, -1, -1).Val()[0].Score
	expiry := float64(time.Now().Add(time.Hour).UnixMilli())

	var members []redis.Z
	for i := range n {
		arrival := last + float64(i+1)
		ticket := fmt.Sprintf("%v %.0f", kind, arrival)
		members = append(members, redis.Z{Score: arrival, Member: ticket}, redis.Z{Score: -expiry, Member: "-" + ticket})
	}
	must(t, rdb.ZAdd(t.Context(), queue, members...).Err())
	must(t, rdb.Expire(t.Context(), queue, time.Hour).Err())
}

func TestScripts_LongQueue(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	rdb := server.Client()
	store := open(t, rdb)

	for _, kind := range []driver.Kind{driver.Shared, driver.Limited} {
		for _, fair := range []bool{false, true} {
			must(t, rdb.FlushAll(t.Context()).Err())
			holder := acquire(t, store, hold("k"))
			_, err := store.Acquire(t.Context(), scriptedHold("k", kind, false))
			want(t, err, driver.ErrNotAcquired)
			queue := queueName(t, rdb)
			appendWaiters(t, rdb, queue, kind, 500)
			must(t, release(store, holder))

			// The first call examines the queue. Later calls must not read all of it again.
			acquire(t, store, scriptedHold("k", kind, fair))
			must(t, rdb.ConfigResetStat(t.Context()).Err())
			acquire(t, store, scriptedHold("k", kind, fair))
			if n := calls(rdb, "zrangebyscore"); n == 0 || n > 5 {
				t.Errorf("%v, fair %v: %d calls of ZRANGEBYSCORE", kind, fair, n)
			}

			// A writer that joins behind the examined part still blocks later callers.
			appendWaiters(t, rdb, queue, driver.Exclusive, 1)
			_, err = store.Acquire(t.Context(), scriptedHold("k", kind, fair))
			want(t, err, driver.ErrNotAcquired)

			info, err := store.Inspect(t.Context(), holder.Key)
			if err != nil || info.Waiters < 502 || info.Waiters > 503 { // the first waiter may have expired
				t.Errorf("%v, fair %v: %d waiters, %v", kind, fair, info.Waiters, err)
			}
		}
	}
}

func TestScripts_JoinAmongManyHolders(t *testing.T) {
	t.Parallel()
	rdb := redistest.Start(t).Client()
	store := open(t, rdb)

	// Two pages of 32 from the ends leave exactly one holder in the middle.
	var readers []driver.Hold
	for i := range 65 {
		h := scriptedHold("k", driver.Shared, false)
		h.TTL = time.Duration(i+1) * time.Hour
		readers = append(readers, acquire(t, store, h))
	}

	guest := scriptedHold("k", driver.Shared, false)
	pagesToJoin := func(host driver.Hold) int {
		guest.Join, guest.Fence = host.Owner, host.Fence
		before := calls(rdb, "zrange")
		acquire(t, store, guest)
		pages := calls(rdb, "zrange") - before
		must(t, release(store, guest))
		return pages
	}
	if oldest, middle := pagesToJoin(readers[0]), pagesToJoin(readers[32]); oldest >= middle {
		t.Errorf("%d pages were read for the oldest holder, and %d for the one in the middle", oldest, middle)
	}
	for _, i := range []int{31, 33, 64} {
		pagesToJoin(readers[i])
	}

	guest.Join = hold("k").Owner
	_, err := store.Acquire(t.Context(), guest)
	want(t, err, driver.ErrTaken)
}

func TestScripts_Format1Cooldown(t *testing.T) {
	t.Parallel()
	rdb := redistest.Start(t).Client()
	must(t, rdb.Set(t.Context(), "k", "completed:1700000000.000001:label", time.Minute).Err())

	for _, store := range []driver.Backend{open(t, rdb), redisstore.NewTimestamp(rdb)} {
		h := waiting(hold("k"))
		_, err := store.Acquire(t.Context(), h)
		if refusal := (*driver.NotAcquiredError)(nil); !errors.As(err, &refusal) || !refusal.Completed {
			t.Errorf("%s: Acquire: %v", store.Name(), err)
		}
		if info, err := store.(driver.Inspector).Inspect(t.Context(), h.Key); err != nil || !info.Completed || info.Foreign {
			t.Errorf("%s: Inspect: %+v, %v", store.Name(), info, err)
		}
		want(t, release(store, h), driver.ErrGone)
	}
	if keys := rdb.Keys(t.Context(), "latchkit~line:*").Val(); len(keys) > 0 {
		t.Errorf("a caller was queued behind completed work: %q", keys)
	}
}

// Every lock mode works on a server without TIME.
func TestScripts_WithoutTIME(t *testing.T) {
	server := redistest.Start(t)
	if server.Before(7, 0) {
		t.Skip("PEXPIRETIME needs Redis 7")
	}
	applyDocumentedACL(t, server, 0)
	server.SetUser("locks", "-time", "+pexpiretime")
	runConformance(t, server.NewClient(func(o *redis.Options) { o.Username, o.Password = "locks", "secret" }))
}

// Without any clock the scripts that need none still work, and the others name the command.
func TestScripts_WithoutAnyClock(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	if server.Before(7, 0) {
		t.Skip("the ACL rule for PEXPIRETIME needs Redis 7")
	}
	h := acquire(t, open(t, server.Client()), hold("k"))
	store := open(t, clientWithACL(t, server, "locks", "~*", "&*", "+@all", "-time", "-pexpiretime"))

	_, err := store.Extend(t.Context(), h)
	must(t, err)
	if info, err := store.Inspect(t.Context(), h.Key); err != nil || !info.Held {
		t.Errorf("Inspect: %+v, %v", info, err)
	}
	must(t, release(store, h))

	_, err = store.Acquire(t.Context(), scriptedHold("k", driver.Shared, false))
	want(t, err, driver.ErrDenied)
}

// The memory backend runs the same case, so that core.Local behaves as Redis does.
func TestPermits_InOrderOfArrival(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		permit := func(limit int) driver.Hold {
			h := scriptedHold("k", driver.Limited, false)
			h.Limit = limit
			return h
		}

		for _, store := range []driver.Backend{open(t, redistest.Start(t).Client()), memory.New()} {
			refused := func(h driver.Hold) driver.Hold {
				t.Helper()
				_, err := store.Acquire(t.Context(), h)
				want(t, err, driver.ErrNotAcquired)
				return h
			}

			holders := []driver.Hold{acquire(t, store, permit(3)), acquire(t, store, permit(3)), acquire(t, store, permit(3))}
			turns := watch(t, store, holders[0].Key)

			// The waiter with a limit of 1 cannot succeed, so it neither gets a wake-up nor blocks others.
			refused(permit(1))
			first, second := refused(permit(3)), refused(permit(3))
			must(t, release(store, acquire(t, store, permit(4))))

			must(t, release(store, holders[0]))
			awaitTurn(t, turns, first.Turn)
			refused(permit(3))
			refused(second)

			must(t, release(store, holders[1]))
			acquire(t, store, first)
			awaitTurn(t, turns, second.Turn)
			acquire(t, store, second)
		}
	})
}
