//go:build unix

package pglock_test

import (
	"errors"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

func TestStandby(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			primary := startPostgres(t)
			db := newDatabase(t, primary, c)
			standby, err := sqltest.StartPostgresStandby(primary)
			must(t, err)
			t.Cleanup(standby.Stop)

			checkReplicaIsLeft(t, db, standby)

			db.exec(`ALTER SYSTEM SET synchronous_standby_names = '*'`)
			db.exec(`SELECT pg_reload_conf()`)
			awaitSynchronous(db)
			checkGrantNeedsStandby(t, db, standby)
			checkPromotion(t, db, primary, standby)
		})
	}
}

func awaitSynchronous(db *database) {
	db.t.Helper()
	testwait.Until(db.t, "a synchronous standby", func() bool {
		return db.queryInt(`SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync' AND state = 'streaming'`) == 1
	})
}

// checkReplicaIsLeft connects to a replica, and then moves the address to the primary.
func checkReplicaIsLeft(t *testing.T, db *database, standby *sqltest.Server) {
	address := startProxy(t, standby.Socket())
	locks := db.at(address.socket).engine()
	_, err := locks.Acquire(t.Context(), "k")
	wantInconclusive(t, err)
	wantText(t, err, "connect to the primary")

	address.redirect(db.socket)
	must(t, acquire(t, locks, "k").Release(t.Context()))
}

// checkGrantNeedsStandby stops the standby. The driver then cancels the commit's wait for it, which
// the server reports as a success.
func checkGrantNeedsStandby(t *testing.T, db *database, standby *sqltest.Server) {
	const replyTimeout = 1800 * time.Millisecond // that of pglock
	backend := db.backend()
	standby.Kill()

	// The server applies synchronous_standby_names in the background, so the first commits may not wait.
	var err error
	testwait.Until(t, "a commit waits", func() bool {
		start := time.Now()
		_, err = backend.Acquire(t.Context(), newHold(start.String()))
		if err == nil && time.Since(start) >= replyTimeout {
			t.Fatal("a lock was granted because its wait for the standby was canceled")
		}
		return err != nil
	})
	wantInconclusive(t, err)

	must(t, standby.Restart())
	awaitSynchronous(db)
}

func checkPromotion(t *testing.T, db *database, primary, standby *sqltest.Server) {
	address := startProxy(t, primary.Socket())
	locks := db.at(address.socket).engine(core.WithWait(time.Minute))
	held, released := acquire(t, locks, "held"), acquire(t, locks, "released")
	must(t, released.Release(t.Context()))
	must(t, acquire(t, locks, "completed").Complete(t.Context(), []byte("receipt"), time.Hour))

	primary.Kill()
	if err := held.Extend(t.Context(), time.Hour); !errors.Is(err, core.ErrUnavailable) {
		t.Errorf("Extend without a primary returned %v, want ErrUnavailable", err)
	}
	promoted := db.at(standby.Socket())
	must(t, standby.Promote())
	address.redirect(standby.Socket())

	other := promoted.engine()
	refusal(t, other, "held")
	awaitRenewal(t, held)
	wantResult(t, other, "completed", "receipt")
	if next := acquire(t, other, "released"); next.Fence() <= released.Fence() {
		t.Errorf("fencing token %d after %d", next.Fence(), released.Fence())
	}
}
