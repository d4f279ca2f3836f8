package redistest_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// parallelUnlessShort marks tests that wait for servers to discover each other.
func parallelUnlessShort(t *testing.T) {
	if testing.Short() {
		t.Skip("not with -short: servers take seconds to find one another")
	}
	t.Parallel()
}

func TestClusterOfMasters(t *testing.T) {
	parallelUnlessShort(t)
	c := redistest.StartCluster(t, 3, 0)
	rdb := c.Client()
	seen := map[*redistest.Server]bool{}
	for i := range 30 {
		key := fmt.Sprint("key", i)
		if err := rdb.Set(t.Context(), key, i, 0).Err(); err != nil {
			t.Fatal(err)
		}
		master := c.MasterFor(key)
		if got, err := master.Client().Get(t.Context(), key).Int(); err != nil || got != i {
			t.Errorf("%v, said to serve %s, has %d, %v", master, key, got, err)
		}
		seen[master] = true
	}
	if len(seen) != 3 {
		t.Errorf("thirty keys on %d of 3 masters", len(seen))
	}
}

func TestClusterMigration(t *testing.T) {
	parallelUnlessShort(t)
	c := redistest.StartCluster(t, 2, 0)
	rdb := c.Client()
	rdb.Set(t.Context(), "{a}1", "value", 0)

	m := c.StartMigration("{a}1")
	err := m.From.Client().Get(t.Context(), "{a}2").Err()
	if _, ask := redis.IsAskError(err); !ask {
		t.Errorf("an absent key of a moving slot: %v, want ASK", err)
	}
	m.MoveKeys()
	m.Finish()
	if got := c.MasterFor("{a}1"); got != m.To {
		t.Errorf("served by %v, want %v", got, m.To)
	}
	if got := m.To.Client().Get(t.Context(), "{a}1").Val(); got != "value" {
		t.Errorf("at its new place: %q", got)
	}
	if got := rdb.Get(t.Context(), "{a}1").Val(); got != "value" {
		t.Errorf("through the Cluster client: %q", got)
	}
}

func TestClusterFailover(t *testing.T) {
	parallelUnlessShort(t)
	c := redistest.StartCluster(t, 3, 1)
	rdb := c.Client()
	rdb.Set(t.Context(), "key", "value", 0)

	old := c.MasterFor("key")
	promoted := c.Failover("key")
	if promoted == old || c.MasterFor("key") != promoted {
		t.Errorf("from %v to %v, and served by %v", old, promoted, c.MasterFor("key"))
	}
	// The former master is a replica now, and takes over in its turn.
	promoted.Kill()
	if got := c.WaitFailover("key", promoted); got != old {
		t.Errorf("after the crash served by %v, want %v", got, old)
	}
	if got := old.Client().Get(t.Context(), "key").Val(); got != "value" {
		t.Errorf("after the crash: %q", got)
	}
	promoted.Restart()
	c.WaitOK()
	if err := promoted.Client().Set(t.Context(), "key", "other", 0).Err(); err == nil || errors.Is(err, redis.Nil) {
		t.Error("the master that came back takes writes")
	}
}
