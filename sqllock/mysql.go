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

	isTableMissing: isMissingFromCatalog(`SELECT 1 FROM information_schema.tables
		WHERE table_schema = DATABASE() AND table_name = 'latchkit'`),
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

// sweepMySQL locks the rows in a subquery, because DELETE has no SKIP LOCKED. The join reads the
// subquery first and looks up each row by its key. With IN the optimizer may choose a scan, even
// against an index hint, and a scan waits for the rows that were skipped.
func sweepMySQL(ctx context.Context, db *sql.DB) (int64, error) {
	return inSweepTx(ctx, db, func(tx *sql.Tx) (int64, error) {
		return sqlConn{tx}.exec(ctx, `DELETE latchkit FROM (
				SELECT id FROM latchkit WHERE expires < UTC_TIMESTAMP(6) ORDER BY expires LIMIT ? FOR UPDATE SKIP LOCKED
			) AS expired STRAIGHT_JOIN latchkit FORCE INDEX (PRIMARY) ON latchkit.id = expired.id`, sweepBatch)
	})
}
