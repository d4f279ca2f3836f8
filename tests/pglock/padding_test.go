//go:build unix

package pglock_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"testing"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/pglock"
)

const paddedSize = 128 << 10

func (db *database) tableSize() int64 {
	db.t.Helper()
	return db.queryInt(`SELECT pg_relation_size('latchkit_locks')`)
}

// makeSmallTable replaces the table by one without padding, as c3dd3d9 and earlier releases create it.
func (db *database) makeSmallTable() {
	db.t.Helper()
	db.recreateTable(format1Table)
}

// useQuietly leaves 30 released rows, and statistics that say so. Autovacuum does not renew those.
func (db *database) useQuietly() {
	db.t.Helper()
	db.exec(`ALTER TABLE latchkit_locks SET (autovacuum_enabled = off)`)

	backend := db.backend()
	for i := range 30 {
		h := newHold(fmt.Sprint("quiet:", i))
		_, err := claim(backend, h)
		must(db.t, errors.Join(err, release(backend, h, driver.After{})))
	}
	must(db.t, backend.Close())
	db.exec(`ANALYZE latchkit_locks`)
}

// The test has a server of its own, because countReads waits for all other sessions.
func TestPadding_FirstBurstReadsOnlyItsRows(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	server := startPostgres(t)
	migration := pageBlocks(t, "sql", 5)[0]
	upgrade := blocksOf(t, "../../docs/upgrading.md", "sql", 1)[0]

	for name, prepare := range map[string]func(db *database){
		"created by Schema":        func(db *database) { db.useQuietly() },
		"created by the migration": func(db *database) { db.recreateTable(migration); db.useQuietly() },
		"padded by Schema":         func(db *database) { db.makeSmallTable(); db.useQuietly(); db.exec(pglock.Schema()) },
		"padded by the upgrade":    func(db *database) { db.makeSmallTable(); db.useQuietly(); db.exec(upgrade) },
		"padded after VACUUM FULL": func(db *database) {
			db.useQuietly()
			db.exec(`VACUUM FULL latchkit_locks`)
			db.exec(pglock.Schema())
		},
	} {
		t.Run(name, func(t *testing.T) {
			db := newDatabase(t, server, clients[0])
			db.SetMaxIdleConns(0) // a session reports its statistics when it ends
			prepare(db)
			if rows := db.queryInt(`SELECT count(*) FROM latchkit_locks`); rows != 30 {
				t.Errorf("the table has %d rows, want the 30 of its locks", rows)
			}
			checkBurstReads(t, db)

			// A vacuum removes the rows of the padding, and gives the planner other statistics.
			db.exec(`DELETE FROM latchkit_locks WHERE key NOT LIKE 'quiet:%'`)
			db.vacuumTo(30)
			checkBurstReads(t, db)
		})
	}
}

// checkBurstReads lets eight callers settle the plans of their connections while the table has few
// rows. They then go on beside 2,000 live rows.
func checkBurstReads(t *testing.T, db *database) {
	t.Helper()
	const callers, rounds = 8, 20
	// Each key gets three calls. A renewal or a release reads its row twice, and may pass the index entry
	// of an earlier version.
	const calls, maxReadsPerCall = 2 * callers * rounds * 3, 4
	before := db.countReads()

	backend := db.backend()
	lockAndRenew := func(int) error {
		for range rounds {
			h := newHold(rand.Text())
			_, claimErr := claim(backend, h)
			_, extendErr := extend(backend, h)
			if err := errors.Join(claimErr, extendErr, release(backend, h, driver.After{})); err != nil {
				return err
			}
		}
		return nil
	}
	inParallel(t, callers, lockAndRenew)
	db.exec(fillSQL, "burst", 2000)
	inParallel(t, callers, lockAndRenew)
	must(t, backend.Close())

	// The first sweep also passes the index entries of the padding, once.
	const maxReads = calls*maxReadsPerCall + 2000
	if reads := db.countReads() - before; reads < calls || reads > maxReads {
		t.Errorf("%d calls read %d rows and index entries, want %d to %d", calls, reads, calls, maxReads)
	}
}

func TestPadding_HappensOnceAndKeepsLocks(t *testing.T) {
	onEachPath(t, func(t *testing.T, db *database) {
		db.makeSmallTable()
		acquire(t, db.engine(), "k")

		db.exec(pglock.Schema())
		padded := db.tableSize()
		db.exec(pglock.Schema())
		if again := db.tableSize(); padded < paddedSize || again != padded {
			t.Errorf("the table has %d bytes after one start and %d after two, want the same and at least %d", padded, again, paddedSize)
		}

		if rows := db.queryInt(`SELECT count(*) FROM latchkit_locks`); rows != 1 {
			t.Errorf("the table has %d rows, want only that of the lock", rows)
		}
		refusal(t, db.engine(), "k")
	})
}

// The transaction stays open, so a start that waits for it fails at statement_timeout.
func TestPadding_WaitsForNoTransaction(t *testing.T) {
	for name, c := range map[string]struct {
		statement string
		isPadded  bool
	}{
		"a writer":    {`INSERT INTO latchkit_locks VALUES ('k', '{}', 1, NULL, NULL, now())`, true},
		"ALTER TABLE": {`ALTER TABLE latchkit_locks ADD COLUMN extra int`, false},
		"REINDEX":     {`REINDEX TABLE latchkit_locks`, false},
	} {
		t.Run(name, func(t *testing.T) {
			onEachDriver(t, func(t *testing.T, db *database) {
				db.makeSmallTable()
				open := db.begin(c.statement)
				db.with("statement_timeout=30s").exec(pglock.Schema())
				must(t, open.Rollback())
				if size := db.tableSize(); size >= paddedSize != c.isPadded {
					t.Errorf("the table has %d bytes, want it padded: %v", size, c.isPadded)
				}

				db.exec(pglock.Schema())
				if size := db.tableSize(); size < paddedSize {
					t.Errorf("the table has %d bytes after the next start, want at least %d", size, paddedSize)
				}
			})
		})
	}
}

// A migration may run Schema in a transaction that goes on.
func TestPadding_KeepsNoLockOnTheTable(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		db.makeSmallTable()
		defer db.begin(pglock.Schema()).Rollback()
		must(t, db.begin(`LOCK latchkit_locks NOWAIT`).Rollback())
	})
}

func TestPadding_IsSkippedWithoutTheRightToWrite(t *testing.T) {
	t.Parallel()
	primary := startPostgres(t)
	db := newDatabase(t, primary, clients[0])
	db.makeSmallTable()
	role := db.newRole()

	standby, err := sqltest.StartPostgresStandby(primary)
	must(t, err)
	t.Cleanup(standby.Stop)

	for name, restricted := range map[string]*database{
		"a role without privileges": db.with("user=" + role),
		"a read-only session":       db.with("default_transaction_read_only=on"),
		"a standby":                 db.at(standby.Socket()),
	} {
		if _, err := restricted.Exec(pglock.Schema()); err != nil {
			t.Errorf("%s: got the error %v, want none", name, err)
		}
	}
	if size := db.tableSize(); size != 0 {
		t.Errorf("the table has %d bytes, want 0", size)
	}
}
