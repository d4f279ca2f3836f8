package pglock

// Schema returns the SQL that creates the table latchkit_locks and its index in the first schema of
// the search path, unless that path already has them. It is one statement, and is safe to run at
// every start, from several instances at once, and beside open transactions.
//
// It also pads a small table with empty pages, so that PostgreSQL does not scan the table during its
// first burst. That step is skipped if the role may not insert or the table is locked.
func Schema() string { return schemaSQL }

// IF NOT EXISTS alone fails when two sessions create the table at once, hence the advisory lock (its
// number is "latchkit" in ASCII). The test around it keeps later starts from running CREATE INDEX,
// which would block all locks while it waits for open transactions.
//
// A statement that is prepared while the table has only a few pages scans it, and goes on doing so
// after it has grown. So the inner block adds pages with rows that it always rolls back, and
// vacuum_truncate keeps them. The block takes its lock first and with NOWAIT, because reading the size
// would wait behind an ALTER TABLE, and inserting behind a REINDEX. Its keys cannot collide with real
// ones, whose spaces are percent-encoded.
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
		IF pg_relation_size('latchkit_locks') < 128 * 1024 THEN
			INSERT INTO latchkit_locks (key, holders, fence, expires)
			SELECT 'rolled back ' || n, '{}', 0, now() FROM generate_series(1, 2000) n;
		END IF;
		RAISE 'roll back';
	EXCEPTION WHEN OTHERS THEN
		NULL; -- also if there was no lock or no privilege, or the server is read-only
	END;
END
$$`
