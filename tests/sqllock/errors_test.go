//go:build unix

package sqllock_test

import (
	"cmp"
	"context"
	"database/sql"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/sqllock"
)

func wantTableNotBlamed(t *testing.T, err error) {
	t.Helper()
	if err == nil || strings.Contains(err.Error(), "Dialect.Schema") {
		t.Errorf("got error %v, want one that does not name Dialect.Schema", err)
	}
}

func TestErrors_ReadOnlyDatabase(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		if db.engine == "pgbouncer" {
			t.Skip("PgBouncer keeps no settings of a session")
		}
		db.insertExpired(1)
		db.SetMaxOpenConns(1)
		db.exec(map[sqllock.Dialect]string{
			sqllock.Postgres: `SET default_transaction_read_only = on`,
			sqllock.MySQL:    `SET SESSION TRANSACTION READ ONLY`,
			sqllock.SQLite:   `PRAGMA query_only = on`,
		}[db.dialect])

		wantTableNotBlamed(t, onceOf(submission("a"), 1)(db.begin().in))
		wantTableNotBlamed(t, sqllock.Fence(t.Context(), db.begin().in, acquire(t, newLocks(t), "order:42")))
		_, err := db.dialect.Sweep(t.Context(), db.DB)
		wantTableNotBlamed(t, err)
	})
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
