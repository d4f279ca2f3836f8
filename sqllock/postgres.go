package sqllock

import (
	"context"
	"database/sql"
	"errors"
)

var postgres = statements{
	// IF NOT EXISTS alone fails when two sessions create the table at once, hence the advisory lock
	// (its number is "latchkit" in ASCII). The test around it keeps later starts from running CREATE
	// INDEX, which would wait for every open transaction and block new ones meanwhile.
	schema: `DO $$
BEGIN
	PERFORM pg_advisory_xact_lock(7809651199139604852);
	IF to_regclass('latchkit_expires') IS NULL THEN
		CREATE TABLE IF NOT EXISTS latchkit (
			id          bytea PRIMARY KEY,
			fence       bigint,
			fingerprint bytea,
			result      bytea,
			expires     timestamptz NOT NULL
		);
		CREATE INDEX IF NOT EXISTS latchkit_expires ON latchkit (expires);
	END IF;
END
$$`,

	claim: `INSERT INTO latchkit (id, fingerprint, expires)
		VALUES ($1, $2, clock_timestamp() + $3::bigint * interval '1 millisecond')
		ON CONFLICT (id) DO NOTHING`,

	// Under SERIALIZABLE a SELECT takes a predicate lock on an index page or the whole table, which
	// makes transactions with different keys fail each other. ON CONFLICT finds the row without one,
	// at the price of a write, so the other levels use SELECT. If Sweep has just deleted the record,
	// the row that is inserted instead is not returned, and the caller rolls it back.
	load: `WITH touched AS (
			INSERT INTO latchkit (id, expires)
			SELECT $1::bytea, '-infinity' WHERE current_setting('transaction_isolation') = 'serializable'
			ON CONFLICT (id) DO UPDATE SET expires = latchkit.expires
			RETURNING fingerprint, result, expires)
		SELECT fingerprint, result FROM touched WHERE isfinite(expires)
		UNION ALL
		SELECT fingerprint, result FROM latchkit
		WHERE id = $1::bytea AND current_setting('transaction_isolation') <> 'serializable'`,

	store:      storePostgres,
	raiseFence: raiseFencePostgres,
	sweep:      sweepPostgres,

	isTableMissing: isUndefinedTable,
}

// isUndefinedTable reads the error's code, because a failed transaction accepts no more queries. The
// errors of pgx and lib/pq have the method.
func isUndefinedTable(_ context.Context, _ queryRowFunc, err error) bool {
	var coded interface{ SQLState() string }
	return errors.As(err, &coded) && coded.SQLState() == "42P01"
}

// storePostgres uses ON CONFLICT instead of UPDATE for the same reason as load. If the claim was
// rolled back, the row that is inserted instead has no result and has already expired.
func storePostgres(ctx context.Context, c conn, result, id []byte) (found bool, err error) {
	err = c.queryRow(ctx, `INSERT INTO latchkit (id, expires) VALUES ($2, '-infinity')
		ON CONFLICT (id) DO UPDATE SET result = $1 WHERE latchkit.result IS NULL
		RETURNING result IS NOT NULL`, result, id).Scan(&found)
	if errors.Is(err, sql.ErrNoRows) {
		return false, nil
	}
	return found, err
}

func raiseFencePostgres(ctx context.Context, c conn, id []byte, token, keep int64) (newest int64, err error) {
	err = c.queryRow(ctx, `INSERT INTO latchkit (id, fence, expires)
		VALUES ($1, $2, clock_timestamp() + $3::bigint * interval '1 millisecond')
		ON CONFLICT (id) DO UPDATE SET fence = GREATEST(latchkit.fence, excluded.fence), expires = excluded.expires
		RETURNING fence`, id, token, keep).Scan(&newest)
	return newest, err
}

func sweepPostgres(ctx context.Context, db *sql.DB) (int64, error) {
	return inSweepTx(ctx, db, func(tx *sql.Tx) (int64, error) {
		return sqlConn{tx}.exec(ctx, `DELETE FROM latchkit WHERE id = ANY (ARRAY(
			SELECT id FROM latchkit WHERE expires < now() ORDER BY expires LIMIT $1 FOR UPDATE SKIP LOCKED))`, sweepBatch)
	})
}
