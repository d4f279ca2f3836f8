package redisstore_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/redisstore"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// Locks move with their slot. A call during the migration waits briefly and then succeeds.
func TestCluster_SlotMigration(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		ctx := t.Context()
		cluster := redistest.StartCluster(t, 3, 0)
		store := open(t, documentedClient(t, cluster))
		for _, node := range cluster.Nodes() {
			node.SetUser("locks", "resetkeys", "~*", "&*") // these locks have no prefix
		}
		must(t, release(store, acquire(t, store, hold("{slot}"))))
		held, reader := acquire(t, store, hold("{slot}a")), hold("{slot}b")
		reader.Kind = driver.Shared
		reader = acquire(t, store, reader)

		migration := cluster.StartMigration("{slot}a")
		var callers sync.WaitGroup
		for i, move := range []func(){func() {}, migration.MoveKeys} {
			move()
			callers.Go(func() {
				_, err := store.Acquire(ctx, hold("{slot}a"))
				wantExcluded(t, err)
				must(t, release(store, acquire(t, store, hold(fmt.Sprint("{slot}", i)))))
				_, err = store.Extend(ctx, reader)
				mustStillHold(t, err)
			})
			time.Sleep(100 * time.Millisecond)
		}
		migration.Finish()
		callers.Wait()
		for _, h := range []driver.Hold{held, reader} {
			mustStillHold(t, release(store, h))
			next := acquire(t, store, hold(h.Key.Name))
			wantHigherFence(t, next.Fence, h.Fence)
		}
		moved := cluster.MasterFor("{slot}a").Addr()
		eventually(t, "the client knows the new master", func() bool { return store.Node(held.Key) == moved })
		for _, node := range cluster.Nodes() {
			for _, denied := range node.Client().ACLLog(ctx, 10).Val() {
				if !strings.HasPrefix(denied.Object, "client") { // go-redis sends CLIENT SETINFO and ignores the error
					t.Errorf("the documented ACL lacks %s", denied.Object)
				}
			}
		}
	})
}

// A lease is renewed on either node while its slot is migrating.
func TestCluster_ExtendDuringMigration(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		cluster := redistest.StartCluster(t, 2, 0)
		store := open(t, cluster.Client())
		reader := hold("{slot}reader")
		reader.Kind = driver.Shared
		holds := []driver.Hold{acquire(t, store, hold("{slot}writer")), acquire(t, store, reader)}

		migration := cluster.StartMigration("{slot}")
		for i, step := range []func(){func() {}, migration.MoveKeys} {
			step()
			for _, h := range holds {
				h.TTL = time.Duration(i+1) * time.Hour
				within(t, time.Second, func() { mustStillHold(t, errorOf(store.Extend(t.Context(), h))) })
			}
			want(t, errorOf(store.Extend(t.Context(), hold("{slot}writer"))), driver.ErrTaken)
			want(t, errorOf(store.Extend(t.Context(), hold("{slot}missing"))), driver.ErrGone)
		}

		migration.Finish()
		for _, h := range holds {
			if ttl := migration.To.Client().PTTL(t.Context(), h.Key.Name).Val(); ttl < time.Hour {
				t.Errorf("%s expires in %v, want 2h", h.Key, ttl)
			}
		}
	})
}

// A script that starts during a migration, because all its keys are still there, does not fail
// halfway.
func TestCluster_ScriptsDuringMigration(t *testing.T) {
	t.Parallel()
	redistest.RetryIfStarved(t, func(t testing.TB) {
		ctx := t.Context()
		cluster := redistest.StartCluster(t, 2, 0)
		store := open(t, cluster.Client())
		freed, reader, joined := acquire(t, store, hold("{slot}a")), hold("{slot}b"), acquire(t, store, hold("{slot}c"))
		reader.Kind = driver.Shared
		reader = acquire(t, store, reader)
		for _, name := range []string{"{slot}a", "{slot}b", "{slot}c"} { // creates the wait queues
			_, err := store.Acquire(ctx, waiting(hold(name)))
			wantExcluded(t, err)
		}
		migration := cluster.StartMigration("{slot}a")
		must(t, migration.From.Client().ConfigResetStat(ctx).Err())
		var callers sync.WaitGroup
		callers.Go(func() { mustStillHold(t, release(store, freed)) })
		callers.Go(func() { mustStillHold(t, release(store, reader)) })
		callers.Go(func() {
			part := hold("{slot}c")
			part.Join = joined.Owner
			if _, err := store.Acquire(ctx, part); err != nil {
				t.Errorf("join: %v", err)
			}
		})
		eventually(t, "a script has met the move", func() bool {
			if migration.From.Before(6, 2) { // it has no error statistics
				return strings.Contains(migration.From.Client().Info(ctx, "commandstats").Val(), "cmdstat_eval")
			}
			return strings.Contains(migration.From.Client().Info(ctx, "errorstats").Val(), "errorstat_")
		})
		migration.MoveKeys()
		migration.Finish()
		callers.Wait()
		_, err := store.Extend(ctx, joined)
		mustStillHold(t, err)
	})
}

// Timestamp has two keys for each lock. While both are still there, no call waits for the
// migration.
func TestTimestamp_DuringMigration(t *testing.T) {
	t.Parallel()
	cluster := redistest.StartCluster(t, 2, 0)
	store := redisstore.NewTimestamp(cluster.Client())
	held, done := acquire(t, store, hold("{slot}a")), acquire(t, store, hold("{slot}b"))
	migration := cluster.StartMigration("{slot}a")
	longer := held
	longer.TTL *= 2
	_, err := store.Extend(t.Context(), longer)
	must(t, err)
	_, err = store.Release(t.Context(), done, driver.After{Keep: time.Minute})
	must(t, err)
	migration.MoveKeys()
	migration.Finish()
	must(t, release(store, held))
	_, err = store.Acquire(t.Context(), hold("{slot}b"))
	var busy *driver.NotAcquiredError
	if !errors.As(err, &busy) || !busy.Completed {
		t.Errorf("got %v, want completed", err)
	}
}
