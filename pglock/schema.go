package pglock

// Schema returns the SQL that creates the table latchkit_locks and its index in the first schema of
// the search path, unless that path already has them. It is one statement, and is safe to run at
// every start, from several instances at once, and beside open transactions.
func Schema() string { return schemaSQL }

// IF NOT EXISTS alone fails when two sessions create the table at once, hence the advisory lock (its
// number is "latchkit" in ASCII). The test around it keeps later starts from running CREATE INDEX,
// which would block all locks while it waits for open transactions.
//
// vacuum_truncate is off because a statement that is prepared while the table is tiny scans it, and
// goes on doing so after it has grown again.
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
END
$$`
