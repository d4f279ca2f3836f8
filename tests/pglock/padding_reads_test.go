//go:build unix

package pglock_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/pglock"
)

// emptyPagesSQL is how f1d1ab4 pads its table.
const emptyPagesSQL = `INSERT INTO latchkit_locks (key, holders, fence, expires) SELECT 'padding ' || n, '{}', 0, now() FROM generate_series(1, 2000) n;
	DELETE FROM latchkit_locks WHERE key LIKE 'padding %'`

// tableEvents are what a table may go through while it has few rows.
var tableEvents = map[string]func(db *database, server *sqltest.Server){
	"a quiet night": func(db *database, _ *sqltest.Server) { db.vacuumAndAnalyze() },
	"an earlier sale": func(db *database, _ *sqltest.Server) {
		db.exec(fillSQL, "sale", 20_000)
		db.exec(`ANALYZE latchkit_locks`)
		db.exec(`DELETE FROM latchkit_locks WHERE key LIKE 'sale%'`)
		db.vacuumAndAnalyze()
	},
	"VACUUM FULL": func(db *database, _ *sqltest.Server) {
		db.vacuumAndAnalyze()
		db.exec(`VACUUM FULL latchkit_locks`)
	},
	"a restore": func(db *database, server *sqltest.Server) { must(db.t, server.RestorePostgresSchema(db.name)) },
}

// quickReadCases are those that make test runs. Each fails with empty pages as the padding.
var quickReadCases = []string{
	"Schema/a quiet night/3",
	"Schema/an earlier sale/2",
	"the migration/VACUUM FULL/30",
	"the migration/a restore/5",
	"c3dd3d9 and the upgrade/a quiet night/3",
	"f1d1ab4 and Schema/an earlier sale/2",
}

// The test has a server of its own, because countReads waits for all other sessions.
func TestPadding_BurstReadsOnlyItsRows(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	server := startPostgres(t)

	for origin, table := range map[string]struct{ create, pad string }{
		"Schema":                  {create: pglock.Schema()},
		"the migration":           {create: pageBlocks(t, "sql", 5)[0]},
		"c3dd3d9 and Schema":      {format1Table, pglock.Schema()},
		"c3dd3d9 and the upgrade": {format1Table, upgradeSQL(t)},
		"f1d1ab4 and Schema":      {format1Table + ";" + emptyPagesSQL, pglock.Schema()},
		"f1d1ab4 and the upgrade": {format1Table + ";" + emptyPagesSQL, upgradeSQL(t)},
	} {
		for name, event := range tableEvents {
			for _, rows := range []int{0, 1, 2, 3, 5, 30} {
				name := fmt.Sprintf("%s/%s/%d", origin, name, rows)
				t.Run(name, func(t *testing.T) {
					if !*runAll && !slices.Contains(quickReadCases, name) {
						t.Skip("make test-outages runs this case")
					}
					redistest.RetryIfStarved(t, func(t testing.TB) {
						db := newDatabase(t, server, clients[0])
						db.SetMaxIdleConns(0) // a session reports its statistics when it ends
						db.recreateTable(table.create)
						db.exec(`ALTER TABLE latchkit_locks SET (autovacuum_enabled = off)`)
						db.exec(fillSQL, "quiet", rows)

						// The upgrade meets the statistics that the table had without its padding.
						if table.pad != "" {
							event(db, server)
							db.exec(table.pad)
							checkBurstReads(t, db)
							db.exec(`DELETE FROM latchkit_locks WHERE key LIKE 'burst%'`)
						}

						event(db, server)
						checkBurstReads(t, db)
					})
				})
			}
		}
	}
}

func (db *database) vacuumAndAnalyze() {
	db.t.Helper()
	db.vacuumTo(db.queryInt(`SELECT count(*) FROM latchkit_locks`))
	db.exec(`ANALYZE latchkit_locks`)
}

// checkBurstReads lets eight callers settle the plans of their connections while the table has few
// rows. They then go on beside 2,000 live rows.
func checkBurstReads(t testing.TB, db *database) {
	t.Helper()
	const callers, rounds = 8, 20
	// Each key gets three calls. A renewal or a release reads its row twice, and may pass the index entry
	// of an earlier version.
	const calls, maxReadsPerCall = 2 * callers * rounds * 3, 3
	before := db.countReads()

	backend := db.backend()
	defer backend.Close() // after a failure, the countReads of a repetition would wait for its sessions
	lockAndRenew := func(int) error {
		for range rounds {
			h := newHold("burst" + rand.Text())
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

	reads := db.countReads() - before
	t.Logf("%.2f reads for each call", float64(reads)/calls)
	if reads < calls || reads > calls*maxReadsPerCall {
		redistest.Strict(t).Errorf("%d calls read %d rows and index entries, want %d to %d", calls, reads, calls, calls*maxReadsPerCall)
	}
}
