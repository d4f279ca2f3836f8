package sqllock

import (
	"context"
	"database/sql"
)

// sqliteNow is the current Unix time in milliseconds.
const sqliteNow = `CAST((julianday('now') - 2440587.5) * 86400000 AS INTEGER)`

// SQLite has one writer at a time. Once and Fence begin with a write, so they wait for that writer
// as long as the connection's busy_timeout allows.
var sqlite = statements{
	schema: `CREATE TABLE IF NOT EXISTS latchkit (
	id          BLOB NOT NULL PRIMARY KEY,
	fence       INTEGER,
	fingerprint BLOB,
	result      BLOB,
	expires     INTEGER NOT NULL
);
CREATE INDEX IF NOT EXISTS latchkit_expires ON latchkit (expires)`,

	claim: `INSERT INTO latchkit (id, fingerprint, expires) VALUES (?, ?, ` + sqliteNow + ` + ?)
		ON CONFLICT (id) DO NOTHING`,

	load: `SELECT fingerprint, result FROM latchkit WHERE id = ?`,

	store:      storeByUpdate,
	raiseFence: raiseFenceSQLite,
	sweep:      sweepSQLite,

	isTableMissing: isMissingFromCatalog(`SELECT 1 FROM pragma_table_info('latchkit')`),
}

func raiseFenceSQLite(ctx context.Context, c conn, id []byte, token, keep int64) (newest int64, err error) {
	err = c.queryRow(ctx, `INSERT INTO latchkit (id, fence, expires) VALUES (?, ?, `+sqliteNow+` + ?)
		ON CONFLICT (id) DO UPDATE SET fence = max(fence, excluded.fence), expires = excluded.expires
		RETURNING fence`, id, token, keep).Scan(&newest)
	return newest, err
}

func sweepSQLite(ctx context.Context, db *sql.DB) (int64, error) {
	result, err := db.ExecContext(ctx, `DELETE FROM latchkit WHERE id IN (
		SELECT id FROM latchkit WHERE expires < `+sqliteNow+` ORDER BY expires LIMIT ?)`, sweepBatch)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}
