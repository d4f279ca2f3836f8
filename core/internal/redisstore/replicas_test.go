package redisstore_test

import (
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/redisstore"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// A completion counts only when the replicas have it, like the lock before it.
func TestRelease_WaitsForReplicas(t *testing.T) {
	t.Parallel()
	servers := redistest.StartN(t, 2, redistest.WithArgs("--repl-diskless-sync-delay", "0"))
	master, replica := servers[0], servers[1]
	demote(t, replica, master)
	store := open(t, master.Client())
	h, done := hold("k"), driver.After{Keep: time.Minute, Result: []byte("paid")}
	h.Replicas, h.ReplicaTimeout = 1, 300*time.Millisecond
	eventually(t, "a replicated lock", func() bool { return errorOf(store.Acquire(t.Context(), h)) == nil })

	replica.Pause()
	_, err := store.Release(t.Context(), h, done)
	want(t, err, driver.ErrInconclusive)
	wantText(t, err, "0 of 1 replicas have the result")

	// A repetition finds the result in place. On a new connection it must wait all the same.
	_, err = open(t, master.Client()).Release(t.Context(), h, done)
	wantText(t, err, "0 of 1 replicas have the result")

	replica.Resume()
	eventually(t, "a replicated result", func() bool { return errorOf(store.Release(t.Context(), h, done)) == nil })
	if value := replica.Client().Get(t.Context(), "k").Val(); !strings.HasSuffix(value, " paid") {
		t.Errorf("the replica has %q", value)
	}
}

// A stale connection leads to a former master that lacks the lock. That must not end the lease.
func TestExtend_ReplicaReportsNoLoss(t *testing.T) {
	t.Parallel()
	replica := redistest.Start(t)
	demote(t, replica, redistest.Start(t))

	for _, store := range []driver.Backend{open(t, replica.Client()), redisstore.NewTimestamp(replica.Client())} {
		want(t, errorOf(store.Extend(t.Context(), hold("k"))), driver.ErrInconclusive)
		want(t, release(store, hold("k")), driver.ErrInconclusive)
	}
}
