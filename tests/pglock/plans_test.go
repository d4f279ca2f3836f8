//go:build unix

package pglock_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// fillSQL adds live rows for keys that nobody holds.
const fillSQL = `INSERT INTO latchkit_locks SELECT $1::text || md5(n::text), '{}', 1, '', NULL, now() + interval '1 hour'
	FROM generate_series(1, $2::int) n`

// tableStates prepare the statistics of a table. They stay until the next analyze, while the table grows.
var tableStates = map[string]func(db *database){
	"new": func(*database) {},
	"emptied and vacuumed": func(db *database) {
		db.exec(fillSQL, "old", 5000)
		db.exec(`ANALYZE latchkit_locks`)
		db.exec(`DELETE FROM latchkit_locks`)
		db.vacuumTo(0)
	},
	"vacuumed with one row": func(db *database) {
		db.exec(fillSQL, "old", 5000)
		db.exec(`ANALYZE latchkit_locks`)
		db.exec(`DELETE FROM latchkit_locks WHERE key <> 'old' || md5('1')`)
		db.vacuumTo(1)
	},
	"large": func(db *database) {
		db.exec(fillSQL, "old", 20_000)
		db.exec(`ANALYZE latchkit_locks`)
	},
}

// vacuumTo vacuums until the table is known to have n rows.
func (db *database) vacuumTo(n int64) {
	db.t.Helper()
	testwait.Until(db.t, "a vacuum that counts the rows", func() bool {
		db.exec(`VACUUM (DISABLE_PAGE_SKIPPING) latchkit_locks`)
		return db.queryInt(`SELECT reltuples::bigint FROM pg_class WHERE oid = 'latchkit_locks'::regclass`) == n
	})
}

// planCalls make one call of each kind of statement for a key that is free, or that h holds. Where a
// failure reads more than a success, they make both.
var planCalls = map[string]func(backend core.Backend, h driver.Hold) error{
	"claim": func(backend core.Backend, h driver.Hold) error {
		_, refusal := claim(backend, newHold(h.Key.Name))
		_, err := claim(backend, newHold(h.Key.Name+" free"))
		return errors.Join(err, unless(refusal, driver.ErrNotAcquired))
	},
	"extend": func(backend core.Backend, h driver.Hold) error {
		_, loss := extend(backend, newHold(h.Key.Name))
		_, err := extend(backend, h)
		return errors.Join(err, unless(loss, driver.ErrTaken))
	},
	"release": func(backend core.Backend, h driver.Hold) error {
		loss := release(backend, newHold(h.Key.Name), driver.After{})
		return errors.Join(release(backend, h, driver.After{Keep: time.Hour}), unless(loss, driver.ErrTaken))
	},
	"inspect": func(backend core.Backend, h driver.Hold) error {
		_, err := whenSent(func() (driver.Info, error) { return backend.(driver.Inspector).Inspect(context.Background(), h.Key) })
		return err
	},
	"force": func(backend core.Backend, h driver.Hold) error {
		_, err := whenSent(func() (bool, error) {
			return true, backend.(driver.Inspector).ForceRelease(context.Background(), h.Key)
		})
		return err
	},
}

// unless returns an error unless err is want.
func unless(err, want error) error {
	if errors.Is(err, want) {
		return nil
	}
	return fmt.Errorf("got error %q, want %q", fmt.Sprint(err), want.Error())
}

// The test has a server of its own, because another test's transaction would keep a vacuum from
// removing rows.
func TestStatements_ReadOnlyTheirRows(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	server := startPostgres(t)
	for _, c := range clients {
		for state, prepare := range tableStates {
			for kind, call := range planCalls {
				t.Run(c.name+"/"+state+"/"+kind, func(t *testing.T) {
					if isQuick := c.name == "pgx" && (state == "vacuumed with one row" || kind == "release"); !isQuick && !*runAll {
						t.Skip("make test-outages runs this case")
					}
					db := newDatabase(t, server, c)
					db.SetMaxIdleConns(0) // a session reports its statistics when it ends
					db.exec(`ALTER TABLE latchkit_locks SET (autovacuum_enabled = off)`)
					prepare(db)
					checkReads(t, db, call)
				})
			}
		}
	}
}

// checkReads makes calls while the table grows by 2,000 live rows. The first calls settle the plan.
func checkReads(t *testing.T, db *database, call func(core.Backend, driver.Hold) error) {
	const calls, maxReadsPerCall = 40, 20
	before := db.countReads()

	backend, holder := db.backend(), db.backend()
	for i := range calls {
		if i == 10 {
			db.exec(fillSQL, "new", 2000)
		}
		h := newHold(fmt.Sprint("order:", i))
		_, err := claim(holder, h)
		must(t, errors.Join(err, call(backend, h)))
	}
	must(t, errors.Join(backend.Close(), holder.Close()))

	if reads := db.countReads() - before; reads < calls || reads > calls*maxReadsPerCall {
		t.Errorf("the calls for %d keys read %d rows and index entries, want 1 to %d for each", calls, reads, maxReadsPerCall)
	}
}

// countReads returns how many rows and index entries of the table have been read, once all other
// sessions have ended.
func (db *database) countReads() int64 {
	db.t.Helper()
	testwait.Until(db.t, "the end of the other sessions", func() bool {
		return db.queryInt(`SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'client backend'`) == 1
	})
	return db.queryInt(`SELECT seq_tup_read + (SELECT sum(idx_tup_read) FROM pg_stat_user_indexes i WHERE i.relid = t.relid)
		FROM pg_stat_user_tables t WHERE relid = 'latchkit_locks'::regclass`)
}

// The statements are planned while the table has many rows and none is live.
func TestStatements_UseThePrimaryKey(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		db.exec(`ALTER TABLE latchkit_locks SET (autovacuum_enabled = off)`)
		db.exec(`DELETE FROM latchkit_locks WHERE ` + isPadding)
		db.exec(`INSERT INTO latchkit_locks SELECT 'old' || n, '{}', 1, '', NULL, now() - n * interval '1 millisecond'
			FROM generate_series(1, 2000) n; ANALYZE latchkit_locks`)
		backend := db.backend()
		for i := range 20 {
			h := newHold(fmt.Sprint("old", i))
			_, err := claim(backend, h)
			must(t, errors.Join(err, release(backend, h, driver.After{})))
		}

		const completions = 400
		inParallel(t, 8, func(caller int) error {
			for i := range completions / 8 {
				h := newHold(fmt.Sprint(caller, "-", i))
				_, claimErr := claim(backend, h)
				_, extendErr := extend(backend, h)
				if err := errors.Join(claimErr, extendErr, release(backend, h, driver.After{Keep: time.Hour})); err != nil {
					return err
				}
			}
			return nil
		})

		// A session reports its statistics when it ends.
		must(t, backend.Close())
		testwait.Until(t, "the statistics", func() bool {
			return db.connections("true") == 0 &&
				db.queryInt(`SELECT n_tup_upd FROM pg_stat_user_tables WHERE relid = 'latchkit_locks'::regclass`) >= 2*completions
		})
		scanned := db.queryInt(`SELECT seq_tup_read + (SELECT idx_tup_read FROM pg_stat_user_indexes
			WHERE indexrelid = 'latchkit_locks_expires'::regclass) FROM pg_stat_user_tables WHERE relid = 'latchkit_locks'::regclass`)
		if scanned > 10*completions {
			t.Errorf("%d completions read %d rows other than by their key, want next to none", completions, scanned)
		}
	})
}
