package pglock

// Schema returns the SQL that creates the table latchkit_locks and its index in the first schema of
// the search path, unless that path already has them. It is one statement, and is safe to run at
// every start, from several instances at once, and beside open transactions.
//
// It also adds 100 rows of padding if the table lacks them, so that PostgreSQL does not scan a table
// that has few locks. That step is skipped if the role may not insert or the table is locked. As
// SERIALIZABLE beside busy locks it can be skipped or fail too, so run it as READ COMMITTED.
func Schema() string { return schemaSQL }

// IF NOT EXISTS alone fails when two sessions create the table at once, hence the advisory lock (its
// number is "latchkit" in ASCII). The test around it keeps later starts from running CREATE INDEX,
// which would block all locks while it waits for open transactions.
//
// While the table has few rows or pages, PostgreSQL caches query plans with a sequential scan, and
// keeps them after the table has grown. So the inner block adds wide rows that no sweep deletes. Their
// keys are random, so that data can be restored into a padded table, and have a space, which real keys
// percent-encode. Their date depends on the session's time zone, so the test for them allows a margin.
// The planner counts them only after ANALYZE. A table with many rows is spared that, and if the role
// does not own the table, autovacuum does it.
//
// The block takes its lock first and with NOWAIT, because it would otherwise wait behind an ALTER TABLE
// or a REINDEX. If it has nothing to insert, it rolls back to free that lock.
const schemaSQL = `DO $$
BEGIN
	PERFORM pg_advisory_xact_lock(7809651199139604852);
	IF to_regclass('latchkit_locks_expires') IS NULL THEN
		CREATE TABLE IF NOT EXISTS latchkit_locks (
			key         text COLLATE "C" PRIMARY KEY,
			holders     jsonb NOT NULL,
			fence       bigint NOT NULL,
			fingerprint bytea,
			result      bytea,
			expires     timestamptz NOT NULL
		) WITH (vacuum_truncate = off);
		CREATE INDEX IF NOT EXISTS latchkit_locks_expires ON latchkit_locks (expires);
	END IF;

	BEGIN
		LOCK latchkit_locks IN ROW EXCLUSIVE MODE NOWAIT;
		INSERT INTO latchkit_locks (key, holders, fence, fingerprint, expires)
		SELECT 'padding ' || md5(random()::text), '{}', 0, repeat(' ', 1800)::bytea, '9999-01-01' FROM generate_series(1, 100)
		WHERE NOT EXISTS (SELECT FROM latchkit_locks WHERE expires > '9998-01-01');
		IF NOT FOUND THEN
			RAISE 'roll back';
		ELSIF (SELECT reltuples < 1000 FROM pg_class WHERE oid = 'latchkit_locks'::regclass) THEN
			ANALYZE (SKIP_LOCKED) latchkit_locks;
		END IF;
	EXCEPTION WHEN OTHERS THEN
		NULL; -- also if there was no lock or no privilege, or the server is read-only
	END;
END
$$`
