//go:build unix

package sqllock_test

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/sqllock"
)

func wantTableNotBlamed(t *testing.T, err error) {
	t.Helper()
	if err == nil || strings.Contains(err.Error(), "Dialect.Schema") {
		t.Errorf("got error %v, want one that does not name Dialect.Schema", err)
	}
}

func (db *database) makeReadOnly() {
	if db.engine == "pgbouncer" {
		db.t.Skip("PgBouncer keeps no settings of a session")
	}
	db.SetMaxOpenConns(1)
	db.exec(map[sqllock.Dialect]string{
		sqllock.Postgres: `SET default_transaction_read_only = on`,
		sqllock.MySQL:    `SET SESSION TRANSACTION READ ONLY`,
		sqllock.SQLite:   `PRAGMA query_only = on`,
	}[db.dialect])
}

func TestErrors_ReadOnlyDatabase(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		db.insertExpired(1)
		db.makeReadOnly()

		wantTableNotBlamed(t, onceOf(submission("a"), 1)(db.begin().in))
		wantTableNotBlamed(t, sqllock.Fence(t.Context(), db.begin().in, acquire(t, newLocks(t), "order:42")))
		_, err := db.dialect.Sweep(t.Context(), db.DB)
		wantTableNotBlamed(t, err)
	})
}

// The test is not parallel, because it captures the log.
func TestErrors_RefusalOfLogsEachCauseOnce(t *testing.T) {
	for _, engine := range databaseNames(t) {
		for name, test := range map[string]struct {
			damage    func(*database)
			wantLines int
		}{
			"read-only":          {(*database).makeReadOnly, 1},
			"no table":           {func(db *database) { db.exec(`DROP TABLE latchkit`) }, 1},
			"two missing tables": {func(*database) {}, 2},
		} {
			t.Run(engine+"/"+name, func(t *testing.T) {
				db := newDatabase(t, engine).withTables()
				test.damage(db)

				errs := make([]error, 1000)
				for i := range errs {
					tx, err := db.Begin()
					must(t, err)
					_, errs[i] = sqllock.Once(t.Context(), db.dialect.Tx(tx), submission(fmt.Sprint("click:", i)), func() (bool, error) {
						_, err := tx.Exec(fmt.Sprint(`DELETE FROM missing_`, i%2))
						return true, err
					})
				}

				// All handlers of a process share the rate of the log, so each run has a text of its own.
				log, run := logtest.Capture(t), rand.Text()
				for _, err := range errs {
					httplock.RefusalOf(t.Context(), fmt.Errorf("%s: %w", run, err))
				}
				if lines := strings.Count(log.String(), run); lines != test.wantLines {
					t.Errorf("%d payments logged %d lines, want %d:\n%.1000s", len(errs), lines, test.wantLines, log)
				}
			})
		}
	}
}

func TestErrors_Deadlock(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		db.skipSQLite()
		one, two := db.begin(), db.begin()
		must(t, onceOf(submission("a"), 1)(one.in))
		must(t, onceOf(submission("b"), 1)(two.in))

		wait := async(func() (string, error) { return "", onceOf(submission("b"), 1)(one.in) })
		err := onceOf(submission("a"), 1)(two.in)
		_, otherErr := wait()
		wantTableNotBlamed(t, cmp.Or(err, otherErr))
	})
}

// formattingTx sends no parameters, like a bun.Tx, which formats them into the query.
type formattingTx struct{ *sql.Tx }

func (tx formattingTx) ExecContext(ctx context.Context, query string, _ ...any) (sql.Result, error) {
	return tx.Tx.ExecContext(ctx, query)
}

func TestErrors_TxWithoutParameters(t *testing.T) {
	t.Parallel()
	db := newDatabase(t, "postgres").withTables()
	tx, err := db.Begin()
	must(t, err)
	wantTableNotBlamed(t, onceOf(submission("a"), 1)(db.dialect.Tx(formattingTx{tx})))
}
