//go:build unix

package pglock_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// A release is plain only if the row expires within a minute, so these tests use such a TTL.
const plainTTL = time.Minute

// onOwnDistant runs test with each driver, on a distant server that it may stop. Other tests do not run
// meanwhile, because starting many servers at once would starve them.
func onOwnDistant(t *testing.T, test func(t *testing.T, db *database, server *sqltest.Distant)) {
	skipIfShort(t)
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			sqltest.Require(t, "postgres")
			t.Parallel()
			server, err := startDistant()
			must(t, err)
			t.Cleanup(server.Stop)
			test(t, newDatabase(t, server.Primary, c).at(server.Socket()), server)
		})
	}
}

// While the synchronous standby is down, a call returns only if it does not wait for its commit.
func TestCommit_WhichCallsWait(t *testing.T) {
	onOwnDistant(t, func(t *testing.T, db *database, server *sqltest.Distant) {
		backend := db.backend()
		take := func(key string, ttl time.Duration, join string) driver.Hold {
			t.Helper()
			h := newHold(key)
			h.TTL, h.Join = ttl, join
			_, err := claim(backend, h)
			must(t, err)
			return h
		}
		releaseOf := func(h driver.Hold, after driver.After) func(core.Backend) error {
			return func(b core.Backend) error { return release(b, h, after) }
		}

		plain, renewed, parked := take("plain", plainTTL, ""), take("renewed", plainTTL, ""), take("parked", plainTTL, "")
		parked.Parked = true
		joined := take("joined", plainTTL, take("joined", plainTTL, "").Owner)
		take("forced", plainTTL, "")
		waiting := map[string]func(core.Backend) error{
			"a grant":                 func(b core.Backend) error { _, err := claim(b, newHold("free")); return err },
			"a renewal":               func(b core.Backend) error { _, err := extend(b, renewed); return err },
			"a completion":            releaseOf(take("completed", plainTTL, ""), driver.After{Keep: time.Minute, Result: []byte("receipt")}),
			"a cooldown":              releaseOf(take("cooldown", plainTTL, ""), driver.After{Keep: time.Second}),
			"a used transfer token":   releaseOf(parked, driver.After{}),
			"a release beside a hold": releaseOf(joined, driver.After{}),
			"a release of a long TTL": releaseOf(take("long", 2*plainTTL, ""), driver.After{}),
			"a forced release": func(b core.Backend) error {
				return b.(driver.Inspector).ForceRelease(t.Context(), driver.Key{Name: "forced"})
			},
		}
		var mixed []driver.Hold
		for i := range 40 {
			mixed = append(mixed, take(fmt.Sprint("mixed", i), plainTTL, ""))
		}

		server.Standby.Kill()
		must(t, release(backend, plain, driver.After{}))

		// A claim that loses a race has locked the row, but has nothing to save.
		winner := db.with("synchronous_commit=off").begin(
			`INSERT INTO latchkit_locks VALUES ('raced', '{"a": {"until": "2200-01-01T00:00:00Z"}}', 1, '', NULL, '2200-01-01')`)
		loser := async(func() (driver.Grant, error) { return claim(backend, newHold("raced")) })
		db.awaitBlocked(1)
		must(t, winner.Commit())
		_, err := loser()
		wantError(t, err, core.ErrNotAcquired)

		results := map[string]func() (bool, error){}
		for name, call := range waiting {
			own := db.backend()
			results[name] = async(func() (bool, error) { return false, call(own) })
		}
		inParallel(t, len(mixed), func(i int) error {
			if i%10 < 9 {
				release(backend, mixed[i], driver.After{}) // it waits only if it shares a cooldown's statement
			} else if release(backend, mixed[i], driver.After{Keep: time.Minute}) == nil {
				return errors.New("a cooldown among plain releases did not wait for its commit")
			}
			return nil
		})
		for name, wait := range results {
			if _, err := wait(); !errors.Is(err, core.ErrUnavailable) {
				t.Errorf("%s got error %v without the standby, want %v", name, err, core.ErrUnavailable)
			}
		}
	})
}

// history is what a service did just before its database failed.
type history struct {
	renewed, successor, released *core.Lease
	usedToken                    string
}

// makeHistory ends with a plain release. beforeLast runs just before that.
func makeHistory(t *testing.T, db *database, beforeLast func()) (h history) {
	locks, other := db.engine(core.WithTTL(plainTTL)), db.engine(core.WithTTL(plainTTL))
	must(t, acquire(t, locks, "completed").Complete(t.Context(), []byte("receipt"), time.Hour))
	must(t, acquire(t, locks, "cooldown").ReleaseAfter(t.Context(), time.Hour))
	h.renewed = acquire(t, locks, "renewed")
	must(t, h.renewed.Extend(t.Context(), time.Hour))

	var err error
	h.usedToken, err = acquire(t, locks, "transferred").Transfer(t.Context(), plainTTL)
	must(t, err)
	resumed, err := other.Resume(t.Context(), h.usedToken)
	must(t, err)

	must(t, acquire(t, locks, "passed on").Release(t.Context()))
	h.successor = acquire(t, other, "passed on")
	h.released = acquire(t, locks, "released", core.WithTTL(2*shortTTL), core.WithoutRenewal())

	beforeLast()
	must(t, resumed.Release(t.Context()))
	must(t, h.released.Release(t.Context()))
	return h
}

func (h history) checkSurvived(t *testing.T, db *database) {
	locks := db.engine()
	wantResult(t, locks, "completed", "receipt")
	wantResult(t, locks, "cooldown", "")
	if left := refusal(t, locks, "renewed").RetryAfter; left <= plainTTL {
		t.Errorf("the renewed lease has %v left, want most of an hour", left)
	}
	_, err := locks.Resume(t.Context(), h.usedToken)
	wantError(t, err, core.ErrLost)

	// The grant has saved the release before it.
	info, err := locks.Inspect(t.Context(), "passed on")
	if err != nil || len(info.Holders) != 1 || info.Holders[0].Fence != h.successor.Fence() {
		t.Errorf("got %+v and error %v, want only the holder with the fencing token %d", info, err, h.successor.Fence())
	}

	// The last release may be undone. The key is then free when its TTL ends.
	if next := acquire(t, locks, "released", core.WithWait(time.Minute)); next.Fence() <= h.released.Fence() {
		t.Errorf("got the fencing token %d after %d, want a greater one", next.Fence(), h.released.Fence())
	}
}

func TestPlainRelease_ThenCrash(t *testing.T) {
	onOwnDistant(t, func(t *testing.T, db *database, server *sqltest.Distant) {
		db.exec(`ALTER SYSTEM SET wal_writer_delay = '10s'`) // so that the log has only what a commit has waited for
		db.exec(`SELECT pg_reload_conf()`)
		h := makeHistory(t, db, func() {})

		must(t, server.Primary.Crash())
		restarted := db.with("")
		awaitSynchronous(restarted)
		h.checkSurvived(t, restarted)
		awaitRenewal(t, h.successor)
	})
}

func TestPlainRelease_ThenFailover(t *testing.T) {
	onOwnDistant(t, func(t *testing.T, db *database, server *sqltest.Distant) {
		h := makeHistory(t, db, server.Standby.Kill) // the standby misses the last releases

		server.Primary.Kill()
		must(t, server.Standby.Restart())
		promoted := db.at(server.Standby.Socket())
		must(t, server.Standby.Promote())
		testwait.Until(t, "the promotion", func() bool { return promoted.queryText(`SELECT pg_is_in_recovery()::text`) == "false" })

		if promoted.queryText(`SELECT holders::text FROM latchkit_locks WHERE key = 'released'`) == "{}" {
			t.Error("the last release has reached the standby, want a failover that undoes it")
		}
		h.checkSurvived(t, promoted)
	})
}
