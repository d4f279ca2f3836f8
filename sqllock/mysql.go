package sqllock

import (
	"context"
	"database/sql"
)

// Times are UTC, so that sessions in different time zones agree.
var mysql = statements{
	schema: `CREATE TABLE IF NOT EXISTS latchkit (
	id          BINARY(32) PRIMARY KEY,
	fence       BIGINT,
	fingerprint VARBINARY(32),
	result      LONGBLOB,
	expires     DATETIME(6) NOT NULL,
	INDEX latchkit_expires (expires)
) ENGINE = InnoDB`,

	// With the driver's clientFoundRows, ON DUPLICATE KEY UPDATE would report one affected row for
	// both a new record and an existing one.
	claim: `INSERT IGNORE INTO latchkit (id, fingerprint, expires)
		VALUES (?, ?, UTC_TIMESTAMP(6) + INTERVAL ? * 1000 MICROSECOND)`,

	// A locking read sees a record that was committed after the transaction's snapshot.
	load: `SELECT fingerprint, result FROM latchkit WHERE id = ? LOCK IN SHARE MODE`,

	store:      storeByUpdate,
	raiseFence: raiseFenceMySQL,
	sweep:      sweepMySQL,
}

// raiseFenceMySQL reads the row back with a locking read, which does not start the transaction's
// snapshot. The caller's first read therefore sees what the previous holder committed.
func raiseFenceMySQL(ctx context.Context, c conn, id []byte, token, keep int64) (newest int64, err error) {
	_, err = c.exec(ctx, `INSERT INTO latchkit (id, fence, expires)
		VALUES (?, ?, UTC_TIMESTAMP(6) + INTERVAL ? * 1000 MICROSECOND)
		ON DUPLICATE KEY UPDATE fence = GREATEST(fence, VALUES(fence)), expires = VALUES(expires)`, id, token, keep)
	if err != nil {
		return 0, err
	}

	err = c.queryRow(ctx, `SELECT fence FROM latchkit WHERE id = ? FOR UPDATE`, id).Scan(&newest)
	return newest, err
}

// sweepMySQL locks the rows first, because DELETE has no SKIP LOCKED.
func sweepMySQL(ctx context.Context, db *sql.DB) (int64, error) {
	return inSweepTx(ctx, db, func(tx *sql.Tx) (int64, error) {
		ids, err := lockExpiredMySQL(ctx, tx)
		if err != nil || len(ids) == 0 {
			return 0, err
		}

		// For a list of ids the optimizer may choose a scan, even against an index hint, and a scan
		// waits for the rows that were skipped.
		remove, err := tx.PrepareContext(ctx, `DELETE FROM latchkit WHERE id = ?`)
		if err != nil {
			return 0, err
		}
		defer remove.Close()

		for _, id := range ids {
			if _, err := remove.ExecContext(ctx, id); err != nil {
				return 0, err
			}
		}
		return int64(len(ids)), nil
	})
}

func lockExpiredMySQL(ctx context.Context, tx *sql.Tx) (ids [][]byte, err error) {
	rows, err := tx.QueryContext(ctx, `SELECT id FROM latchkit
		WHERE expires < UTC_TIMESTAMP(6) ORDER BY expires LIMIT ? FOR UPDATE SKIP LOCKED`, sweepBatch)
	if err != nil {
		return nil, err
	}
	defer rows.Close()

	for rows.Next() {
		var id []byte
		if err := rows.Scan(&id); err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	return ids, rows.Err()
}
