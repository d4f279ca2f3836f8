package sqllock

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/latchkit/latchkit/core"
)

// sweepBatch is how many rows one transaction of Sweep deletes at most.
const sweepBatch = 500

// Sweep deletes the records whose [Submission.Keep] has passed, and the fencing tokens of keys that
// were not used for 31 days, both by the database's clock. Nothing else deletes them: call Sweep
// periodically. A record counts until it is deleted.
//
// Sweep works in short transactions and skips rows that others have locked, so every instance may
// run it at the same time. It returns the number of deleted rows, also with an error. With a
// pgxpool.Pool, pass stdlib.OpenDBFromPool(pool).
func (d Dialect) Sweep(ctx context.Context, db *sql.DB) (deleted int64, err error) {
	stmts, err := d.statements()
	if err != nil {
		return 0, err
	}
	if db == nil {
		return 0, fmt.Errorf("%w: Sweep(nil): must be given a database", core.ErrInvalidOption)
	}

	for {
		n, err := stmts.sweep(ctx, db)
		if err != nil {
			queryRow := func(ctx context.Context, query string, args ...any) scanner {
				return db.QueryRowContext(ctx, query, args...)
			}
			return deleted, fmt.Errorf("latchkit: sweep: %w", stmts.explainMissingTable(ctx, queryRow, err))
		}
		deleted += n
		if n < sweepBatch {
			return deleted, nil
		}
	}
}

// inSweepTx commits one batch. It asks for READ COMMITTED whatever the database's default, because
// at stricter levels sweepers fail each other in PostgreSQL, and take gap locks that block new
// records in MySQL.
func inSweepTx(ctx context.Context, db *sql.DB, deleteBatch func(*sql.Tx) (int64, error)) (int64, error) {
	tx, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	if err != nil {
		return 0, err
	}
	defer func() { _ = tx.Rollback() }()

	deleted, err := deleteBatch(tx)
	if err != nil {
		return 0, err
	}
	return deleted, tx.Commit()
}
