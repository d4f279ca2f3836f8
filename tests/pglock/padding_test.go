//go:build unix

package pglock_test

import (
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/pglock"
)

const (
	paddingRows = 100
	isPadding   = `key LIKE 'padding %'`
)

func (db *database) wantPadding(want int64) {
	db.t.Helper()
	if rows := db.queryInt(`SELECT count(*) FROM latchkit_locks WHERE ` + isPadding); rows != want {
		db.t.Errorf("the table has %d rows of padding, want %d", rows, want)
	}
}

// makeSmallTable replaces the table by one without padding, as c3dd3d9 and earlier releases create it.
func (db *database) makeSmallTable() {
	db.t.Helper()
	db.recreateTable(format1Table)
}

// upgradeSQL returns the migration for a table of an earlier release.
func upgradeSQL(t *testing.T) string { return blocksOf(t, "../../docs/upgrading.md", "sql", 1)[0] }

func TestPadding_HappensOnceAndKeepsLocks(t *testing.T) {
	onEachPath(t, func(t *testing.T, db *database) {
		db.makeSmallTable()
		acquire(t, db.engine(), "k")

		for _, zone := range []string{"Asia/Tokyo", "UTC", "America/Lima"} {
			db.exec(`SET LOCAL timezone = '` + zone + `'; ` + pglock.Schema())
			db.wantPadding(paddingRows)
		}

		if rows := db.queryInt(`SELECT count(*) FROM latchkit_locks WHERE result IS NOT NULL OR holders <> '{}'`); rows != 1 {
			t.Errorf("%d rows have a holder or a result, want only that of the lock", rows)
		}
		refusal(t, db.engine(), "k")
	})
}

func TestPadding_SchemaAcceptsThatOfAMigration(t *testing.T) {
	create, upgrade := pageBlocks(t, "sql", 5)[0], upgradeSQL(t)
	onEachDriver(t, func(t *testing.T, db *database) {
		for _, migration := range []string{create, format1Table + ";" + upgrade} {
			db.recreateTable(migration)
			db.wantPadding(paddingRows)
			db.exec(pglock.Schema())
			db.wantPadding(paddingRows)
		}
	})
}

// A restore of data alone puts the rows of one padded table into another.
func TestPadding_KeysDifferBetweenTables(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		db.exec(`CREATE TABLE dump AS TABLE latchkit_locks; DROP TABLE latchkit_locks`)
		db.exec(pglock.Schema())
		db.exec(`INSERT INTO latchkit_locks TABLE dump`)
		db.wantPadding(2 * paddingRows)
	})
}

// PostgreSQL only warns that such a role may not analyze the table.
func TestPadding_ByARoleThatDoesNotOwnTheTable(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		db.makeSmallTable()
		role := db.newRole()
		db.exec(`GRANT SELECT, INSERT, UPDATE, DELETE ON latchkit_locks TO ` + role)

		db.with("user=" + role).exec(pglock.Schema())
		db.wantPadding(paddingRows)
	})
}

// The transaction stays open, so a start that waits for it fails at statement_timeout.
func TestPadding_WaitsForNoTransaction(t *testing.T) {
	for name, c := range map[string]struct {
		statement string
		padding   int64
	}{
		"a writer":    {`INSERT INTO latchkit_locks VALUES ('k', '{}', 1, NULL, NULL, now())`, paddingRows},
		"ANALYZE":     {`ANALYZE latchkit_locks`, paddingRows},
		"ALTER TABLE": {`ALTER TABLE latchkit_locks ADD COLUMN extra int`, 0},
		"REINDEX":     {`REINDEX TABLE latchkit_locks`, 0},
	} {
		t.Run(name, func(t *testing.T) {
			onEachDriver(t, func(t *testing.T, db *database) {
				db.makeSmallTable()
				open := db.begin(c.statement)
				db.with("statement_timeout=30s").exec(pglock.Schema())
				must(t, open.Rollback())
				db.wantPadding(c.padding)

				db.exec(pglock.Schema())
				db.wantPadding(paddingRows)
			})
		})
	}
}

// A migration may run Schema in a transaction that goes on. The one run that inserts the padding keeps
// a lock, which lets the statements of the locks pass.
func TestPadding_KeepsNoLockOnTheTable(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		db.makeSmallTable()
		first := db.begin(pglock.Schema())
		must(t, acquire(t, db.engine(), "k").Release(t.Context()))
		must(t, first.Commit())

		later := db.begin(pglock.Schema())
		const locksSQL = `SELECT count(*) FROM pg_locks WHERE pid = pg_backend_pid() AND relation = 'latchkit_locks'::regclass`
		var locks int
		must(t, later.QueryRow(locksSQL).Scan(&locks))
		if locks != 0 {
			t.Errorf("a later run keeps %d locks on the table, want none", locks)
		}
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
	db.wantPadding(0)
}
