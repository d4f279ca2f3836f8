package sqllock

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/latchkit/latchkit/core"
)

// rollbackTimeout bounds a rollback through pgx, which closes the connection when it passes.
const rollbackTimeout = 2 * time.Second

// Tx is an open transaction of the caller's, as [Once] and [Fence] take it. Make one with
// [Dialect.Tx] or [Pgx]. The caller still commits the underlying transaction.
type Tx struct {
	dialect   Dialect
	conn      conn
	isManaged bool // its owner rolls it back
}

// SQLTx is what the package needs of a database/sql transaction. *sql.Tx, *sqlx.Tx and gorm.Tx
// implement it. *sql.DB and *sql.Conn do not, because a record that is written outside the work's
// transaction proves nothing.
type SQLTx interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	Rollback() error
}

// Tx wraps a database/sql transaction on a database of this dialect. With GORM, pass
// tx.Statement.ConnPool.(gorm.Tx). With bun, pass tx.Tx, because a bun.Tx does not send parameters
// to the database.
func (d Dialect) Tx(tx SQLTx) Tx {
	if tx == nil || tx == (*sql.Tx)(nil) {
		return Tx{dialect: d}
	}
	return Tx{dialect: d, conn: sqlConn{tx}}
}

// Pgx wraps a pgx.Tx. The type arguments are inferred, so write sqllock.Pgx(tx); they exist only so
// that this package does not import pgx. A connection or a pool does not compile.
func Pgx[Tag interface{ RowsAffected() int64 }, Row interface{ Scan(dest ...any) error }](tx interface {
	Exec(ctx context.Context, query string, args ...any) (Tag, error)
	QueryRow(ctx context.Context, query string, args ...any) Row
	Rollback(ctx context.Context) error
}) Tx {
	if tx == nil {
		return Tx{dialect: Postgres}
	}
	return Tx{dialect: Postgres, conn: pgxConn[Tag, Row]{tx}}
}

// Managed returns tx as a transaction that its owner rolls back, as GORM's Transaction and go-zero's
// TransactCtx do. [Once] and [Fence] then only return their errors. Use it if the owner would report
// its own rollback as failed, or rolls back only to a savepoint.
//
// Return every error of Once and Fence to the owner. A commit after such an error keeps what was
// written before it, and can leave a record without a value, for which retries get
// [core.ErrConflict].
func Managed(tx Tx) Tx {
	tx.isManaged = true
	return tx
}

// run calls step, and rolls the transaction back unless step returns nil or the transaction is
// managed. It also does so after a panic and runtime.Goexit.
func (tx Tx) run(ctx context.Context, step func(*statements) error) error {
	if tx.conn == nil {
		return fmt.Errorf("%w: sqllock needs an open transaction, wrapped by Dialect.Tx or Pgx", core.ErrInvalidOption)
	}

	succeeded := false
	defer func() {
		if !succeeded && !tx.isManaged {
			// A rollback fails only if the transaction or its connection has already ended.
			_ = tx.conn.rollback(ctx)
		}
	}()

	stmts, err := tx.dialect.statements()
	if err != nil {
		return err
	}
	err = step(stmts)
	succeeded = err == nil
	return err
}

// conn hides the differences between database/sql and pgx.
type conn interface {
	exec(ctx context.Context, query string, args ...any) (affected int64, err error)
	queryRow(ctx context.Context, query string, args ...any) scanner
	rollback(ctx context.Context) error
}

type scanner interface{ Scan(dest ...any) error }

type sqlConn struct{ tx SQLTx }

func (c sqlConn) exec(ctx context.Context, query string, args ...any) (int64, error) {
	result, err := c.tx.ExecContext(ctx, query, args...)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

// queryRow avoids QueryRowContext. With GORM's PrepareStmt, that method drops the error of a failed
// prepare and returns a Row whose Scan panics.
func (c sqlConn) queryRow(ctx context.Context, query string, args ...any) scanner {
	rows, err := c.tx.QueryContext(ctx, query, args...)
	return firstRow{rows, err}
}

func (c sqlConn) rollback(context.Context) error { return c.tx.Rollback() }

// firstRow does what a [sql.Row] does.
type firstRow struct {
	rows *sql.Rows
	err  error
}

func (r firstRow) Scan(dest ...any) error {
	if r.err != nil {
		return r.err
	}
	defer r.rows.Close()

	if !r.rows.Next() {
		return cmp.Or(r.rows.Err(), sql.ErrNoRows)
	}
	if err := r.rows.Scan(dest...); err != nil {
		return err
	}
	return r.rows.Close() // a statement can still fail after its first row
}

type pgxConn[Tag interface{ RowsAffected() int64 }, Row scanner] struct {
	tx interface {
		Exec(ctx context.Context, query string, args ...any) (Tag, error)
		QueryRow(ctx context.Context, query string, args ...any) Row
		Rollback(ctx context.Context) error
	}
}

func (c pgxConn[Tag, Row]) exec(ctx context.Context, query string, args ...any) (int64, error) {
	tag, err := c.tx.Exec(ctx, query, args...)
	if err != nil {
		return 0, err
	}
	return tag.RowsAffected(), nil
}

func (c pgxConn[Tag, Row]) queryRow(ctx context.Context, query string, args ...any) scanner {
	return c.tx.QueryRow(ctx, query, args...)
}

// rollback also works under a dead context, which is a common reason for needing it.
func (c pgxConn[Tag, Row]) rollback(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackTimeout)
	defer cancel()

	return c.tx.Rollback(ctx)
}
