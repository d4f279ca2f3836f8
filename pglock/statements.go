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

// Every statement keeps these invariants of a row:
//   - holders maps each owner token, and doneOwner for a completion, to an [entry].
//   - expires is the latest deadline in holders, or the time of the release if holders is empty.
//   - fence never decreases. A release keeps the row, so the next token is computed under its lock.
//
// Their first parameters are the same: $1 the key, $2 the owner, $3 the owner's entry without a
// deadline, $4 the time until that deadline in microseconds, and $5 a fencing token to record.
const (
	clockSQL    = `(extract(epoch FROM now()) * 1000000)::bigint`
	deadlineSQL = `now() + $4::bigint * interval '1 microsecond'`
	newEntrySQL = `$3::jsonb || jsonb_build_object('until', ` + deadlineSQL + `)`

	// now() is when the statement began, which may be before a release that it sees. The test of
	// holders covers that case.
	isOccupiedSQL = `(l.expires > now() AND l.holders <> '{}')`
)

// claimSQL gives a free key to the owner, with the fingerprint $6 and the result $7. Otherwise it
// returns what occupies the key, or no row if another claim has won since the statement began.
//
// It reads first, because ON CONFLICT locks the row even if it changes nothing. Every refusal would
// then be a commit.
const claimSQL = `WITH occupied AS (
	SELECT holders, fingerprint, result FROM latchkit_locks l WHERE key = $1::text AND ` + isOccupiedSQL + `
), claimed AS (
	INSERT INTO latchkit_locks AS l (key, holders, fence, fingerprint, result, expires)
	SELECT $1::text, jsonb_build_object($2::text, ` + newEntrySQL + `),
		GREATEST($5::bigint, ` + clockSQL + `), $6::bytea, $7::bytea, ` + deadlineSQL + `
	WHERE NOT EXISTS (SELECT FROM occupied)
	ON CONFLICT (key) DO UPDATE SET holders = excluded.holders, fence = GREATEST(l.fence + 1, excluded.fence),
		fingerprint = excluded.fingerprint, result = excluded.result, expires = excluded.expires
	WHERE NOT ` + isOccupiedSQL + `
	RETURNING fence
)
SELECT ` + clockSQL + `, fence, NULL, NULL, NULL FROM claimed
UNION ALL
SELECT ` + clockSQL + `, NULL, holders, fingerprint, result FROM occupied`

// outcomeSQL ends a statement that has tried to change a row. It returns the clock and the row's
// token. If nothing was changed, the token is NULL if another owner occupies the key, and otherwise
// there is no row.
const outcomeSQL = `
SELECT ` + clockSQL + `, fence FROM changed
UNION ALL
SELECT ` + clockSQL + `, NULL FROM latchkit_locks
WHERE NOT EXISTS (SELECT FROM changed) AND key = $1::text AND expires > now() AND holders - $2::text <> '{}'`

// extendSQL adds the owner's entry or moves its deadline, provided that the owner or $6 is a holder.
const extendSQL = `WITH changed AS (
	UPDATE latchkit_locks SET
		holders = CASE WHEN (holders -> $2::text ->> 'until')::timestamptz > ` + deadlineSQL + ` THEN holders
			ELSE holders || jsonb_build_object($2::text,
				coalesce(holders -> $2::text, $3::jsonb) || jsonb_build_object('until', ` + deadlineSQL + `)) END,
		fence = GREATEST(fence, $5::bigint),
		expires = GREATEST(expires, ` + deadlineSQL + `)
	WHERE key = $1::text
		AND GREATEST((holders -> $2::text ->> 'until')::timestamptz, (holders -> $6::text ->> 'until')::timestamptz) > now()
	RETURNING fence
)` + outcomeSQL

// releaseSQL removes the owner's entry, and those that have expired. If $4 is positive it adds a
// completion with the result $6.
const releaseSQL = `WITH changed AS (
	UPDATE latchkit_locks SET
		(holders, expires) = (
			SELECT coalesce(jsonb_object_agg(owner, entry), '{}'), coalesce(max((entry ->> 'until')::timestamptz), now())
			FROM jsonb_each(CASE WHEN $4::bigint > 0 THEN holders || jsonb_build_object('` + doneOwner + `', ` + newEntrySQL + `)
				ELSE holders END) AS e (owner, entry)
			WHERE owner <> $2::text AND (entry ->> 'until')::timestamptz > now()),
		fence = GREATEST(fence, $5::bigint),
		result = CASE WHEN $4::bigint > 0 THEN $6::bytea ELSE result END
	WHERE key = $1::text AND (holders -> $2::text ->> 'until')::timestamptz > now()
	RETURNING fence
)` + outcomeSQL

const inspectSQL = `SELECT ` + clockSQL + `, holders, fence, coalesce(octet_length(result), 0)
FROM latchkit_locks l WHERE key = $1::text AND ` + isOccupiedSQL

const forceReleaseSQL = `UPDATE latchkit_locks l SET holders = '{}', result = NULL, expires = now()
WHERE key = $1::text AND ` + isOccupiedSQL + ` RETURNING key`

// sweepSQL deletes up to $1 rows that ended over a minute ago. The next token of such a key comes
// from the clock alone, so a row stays while its token is ahead of the clock.
const sweepSQL = `DELETE FROM latchkit_locks WHERE key = ANY (ARRAY(
	SELECT key FROM latchkit_locks WHERE expires < now() - interval '1 minute' AND fence < ` + clockSQL + `
	ORDER BY expires LIMIT $1::bigint FOR UPDATE SKIP LOCKED))`
