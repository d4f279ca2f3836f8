package sqllock

import (
	"context"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// Dialect is a kind of SQL database.
type Dialect uint8

// The supported databases.
const (
	Postgres Dialect = iota + 1 // PostgreSQL 9.5 or newer
	MySQL                       // MySQL 8.0 or MariaDB 10.6, or newer
	SQLite                      // SQLite 3.35 or newer
)

// Schema returns the SQL that creates the table latchkit and its index if they are missing. Run it
// with one Exec, or copy it into a migration. It is safe to run at every start, on several
// instances at once, and beside open transactions.
//
// It panics if d is not one of the constants.
func (d Dialect) Schema() string {
	stmts, err := d.statements()
	if err != nil {
		panic(err)
	}
	return stmts.schema
}

// statements is the SQL of one dialect. Keys and values are always parameters, in the order given
// here. Durations are milliseconds, added to the database's clock.
type statements struct {
	schema string

	// claim(id, fingerprint, keep) inserts a record without a result, and affects no row if the
	// record exists. It waits for a transaction that has inserted the same id.
	claim string
	// load(id) returns the fingerprint and result of the record that claim ran into.
	load string
	// store(result, id) sets the result of a claimed record, and reports whether there was one.
	store func(ctx context.Context, c conn, result, id []byte) (found bool, err error)

	// raiseFence(id, token, keep) raises the row to token unless it is greater, locks it, and returns
	// the row's token.
	raiseFence func(ctx context.Context, c conn, id []byte, token, keep int64) (newest int64, err error)

	// sweep deletes up to sweepBatch expired rows in a transaction of its own.
	sweep func(ctx context.Context, db *sql.DB) (deleted int64, err error)

	// isTableMissing reports whether a statement has failed with err because the table is missing.
	isTableMissing func(ctx context.Context, queryRow queryRowFunc, err error) bool
}

func (d Dialect) statements() (*statements, error) {
	switch d {
	case Postgres:
		return &postgres, nil
	case MySQL:
		return &mysql, nil
	case SQLite:
		return &sqlite, nil
	default:
		return nil, fmt.Errorf("%w: sqllock.Dialect(%d): must be Postgres, MySQL or SQLite", core.ErrInvalidOption, d)
	}
}

// The kinds of row. They are part of the stored format.
const (
	onceRow  = "once "
	fenceRow = "fence "
)

// rowID returns the primary key of a row. A hash fits the index whatever the key's length, and is
// compared byte for byte whatever the database's collation.
func rowID(kind, key string) []byte {
	sum := sha256.Sum256([]byte(kind + key))
	return sum[:]
}

// firstUseError wraps the failure of a call's first statement, which is where a missing table shows.
func (s *statements) firstUseError(ctx context.Context, c conn, kind, key string, err error) error {
	return fmt.Errorf("latchkit: %s%s: %w", kind, driver.Quote(key), s.explainMissingTable(ctx, c.queryRow, err))
}

// explainMissingTable adds the remedy to err if its cause is that the table is missing.
func (s *statements) explainMissingTable(ctx context.Context, queryRow queryRowFunc, err error) error {
	if s.isTableMissing(ctx, queryRow, err) {
		return fmt.Errorf("table latchkit was not found (Dialect.Schema creates it): %w", err)
	}
	return err
}

type queryRowFunc func(ctx context.Context, query string, args ...any) scanner

// isMissingFromCatalog returns the isTableMissing of MySQL or SQLite, whose drivers have no common
// way to report an error's code. lookUp returns a row if the table exists.
func isMissingFromCatalog(lookUp string) func(context.Context, queryRowFunc, error) bool {
	return func(ctx context.Context, queryRow queryRowFunc, _ error) bool {
		return errors.Is(queryRow(ctx, lookUp).Scan(new(int)), sql.ErrNoRows)
	}
}

// storeByUpdate is the store of MySQL and SQLite.
func storeByUpdate(ctx context.Context, c conn, result, id []byte) (found bool, err error) {
	affected, err := c.exec(ctx, `UPDATE latchkit SET result = ? WHERE id = ? AND result IS NULL`, result, id)
	return affected == 1, err
}
