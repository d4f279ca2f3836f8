package pglock

// Each statement serves any number of calls of one kind, with different keys. $1 is a JSON array of
// their [arguments], and $2, if it is used, is their results, one after the other.
//
// Every statement follows these rules:
//   - It returns one row for each call, which begins with the call's number.
//   - It locks rows in the order of their keys, so that statements cannot deadlock.
//   - It tests the kind of the calls, so that it does nothing if a pooler runs it in place of another.
//     That test also makes the planner expect one call, and so use the primary key unless the table
//     has only a few rows. [Schema] pads it for that reason.
//
// It keeps these invariants of a row:
//   - holders maps each owner token, and doneOwner for a completion, to an [entry].
//   - expires is the latest deadline in holders. If holders is empty, it is the time of the release,
//     or up to a minute later.
//   - fence never decreases. A release keeps the row, so the next token is computed under its lock.

// In these fragments c is a call, and l is the row of its key.
const (
	clockSQL    = `(extract(epoch FROM now()) * 1000000)::bigint`
	deadlineSQL = `now() + c.micros * interval '1 microsecond'`
	newEntrySQL = `c.entry || jsonb_build_object('until', ` + deadlineSQL + `)`
	resultSQL   = `substring($2::bytea FROM c.result_offset + 1 FOR c.result_size)`

	skipCommitWaitSQL = `set_config('synchronous_commit', 'off', true)`

	// Only a lookup in the primary key or a scan of a small table can serve ANY. With a plain =, the
	// planner may walk the whole primary key in order, and does so if the last vacuum counted at most
	// one row.
	isRowOfCallSQL = `l.key = ANY (ARRAY[c.key])`

	// No index can serve IS TRUE. While few rows are live, the planner would otherwise prefer the
	// index on expires to the primary key, and go on reading all live rows when there are many.
	isLiveSQL = `(l.expires > now()) IS TRUE`

	isOccupiedSQL = `(` + isLiveSQL + ` AND l.holders <> '{}')`

	// isTakenSQL is true if the call has changed nothing, and another owner occupies its key.
	isTakenSQL = `changed.n IS NULL AND EXISTS (
		SELECT FROM latchkit_locks l WHERE ` + isRowOfCallSQL + ` AND ` + isLiveSQL + ` AND l.holders - c.owner <> '{}')`
)

// claimSQL gives each free key to its owner, and returns the fencing token. For another key it
// returns what occupies it, or only NULLs if another claim has won since the statement began.
//
// It reads first, because ON CONFLICT locks the row even if it changes nothing. Every refusal would
// then be a commit. A claim that loses a race does lock the row, so a statement that grants nothing
// does not wait for its commit. The losers would otherwise delay the winner's release, one by one.
const claimSQL = `WITH calls AS (
	SELECT * FROM jsonb_to_recordset($1::jsonb) AS c (op text, n int, key text COLLATE "C", owner text, entry jsonb,
		micros bigint, fence bigint, fingerprint text, result_offset int, result_size int)
	WHERE op = 'claim'
), occupied AS (
	SELECT c.n, l.holders, l.fingerprint, l.result FROM calls c JOIN latchkit_locks l ON ` + isRowOfCallSQL + `
	WHERE ` + isOccupiedSQL + `
), claimed AS (
	INSERT INTO latchkit_locks AS l (key, holders, fence, fingerprint, result, expires)
	SELECT c.key, jsonb_build_object(c.owner, ` + newEntrySQL + `), GREATEST(c.fence, ` + clockSQL + `),
		decode(coalesce(c.fingerprint, ''), 'base64'), ` + resultSQL + `, ` + deadlineSQL + `
	FROM calls c WHERE NOT EXISTS (SELECT FROM occupied WHERE occupied.n = c.n)
	ORDER BY c.key
	ON CONFLICT (key) DO UPDATE SET holders = excluded.holders, fence = GREATEST(l.fence + 1, excluded.fence),
		fingerprint = excluded.fingerprint, result = excluded.result, expires = excluded.expires
	WHERE NOT ` + isOccupiedSQL + `
	RETURNING l.key, l.fence
)
SELECT c.n, ` + clockSQL + `, claimed.fence, occupied.holders, occupied.fingerprint, occupied.result,
	(SELECT ` + skipCommitWaitSQL + ` FROM claimed HAVING count(*) = 0)
FROM calls c LEFT JOIN claimed USING (key) LEFT JOIN occupied USING (n)`

// extendSQL adds the owner's entry or moves its deadline, provided that the owner or the one beside
// it is a holder. It then returns the row's fencing token.
const extendSQL = `WITH calls AS (
	SELECT * FROM jsonb_to_recordset($1::jsonb) AS c (op text, n int, key text COLLATE "C", owner text, entry jsonb,
		micros bigint, fence bigint, beside text)
	WHERE op = 'extend'
), locked AS (
	SELECT c.* FROM calls c JOIN latchkit_locks l ON ` + isRowOfCallSQL + `
	WHERE GREATEST((l.holders -> c.owner ->> 'until')::timestamptz, (l.holders -> c.beside ->> 'until')::timestamptz) > now()
	ORDER BY c.key FOR UPDATE OF l
), changed AS (
	UPDATE latchkit_locks l SET
		holders = CASE WHEN (l.holders -> c.owner ->> 'until')::timestamptz > ` + deadlineSQL + ` THEN l.holders
			ELSE l.holders || jsonb_build_object(c.owner,
				coalesce(l.holders -> c.owner, c.entry) || jsonb_build_object('until', ` + deadlineSQL + `)) END,
		fence = GREATEST(l.fence, c.fence),
		expires = GREATEST(l.expires, ` + deadlineSQL + `)
	FROM locked c WHERE ` + isRowOfCallSQL + `
	RETURNING c.n, l.fence
)
SELECT c.n, ` + clockSQL + `, changed.fence, ` + isTakenSQL + `
FROM calls c LEFT JOIN changed USING (n)`

// releaseSQL removes the owner's entry, and those that have expired. If micros is positive it adds a
// completion with the result. It then returns the row's fencing token.
//
// If all its releases are plain, it does not wait for its commit. That is safe because the log is
// written in order, so the commit of the key's next grant saves the release too. A crash before
// that leaves the key locked for the rest of its TTL, which is a minute at most. A plain release
// does not change expires, so that it writes no index entry.
const releaseSQL = `WITH calls AS (
	SELECT * FROM jsonb_to_recordset($1::jsonb) AS c (op text, n int, key text COLLATE "C", owner text, entry jsonb,
		micros bigint, fence bigint, parked boolean, result_offset int, result_size int)
	WHERE op = 'release'
), locked AS (
	SELECT c.*,
		l.holders - c.owner = '{}' AND c.micros <= 0 AND NOT c.parked AND l.expires <= now() + interval '1 minute' AS plain
	FROM calls c JOIN latchkit_locks l ON ` + isRowOfCallSQL + `
	WHERE (l.holders -> c.owner ->> 'until')::timestamptz > now()
	ORDER BY c.key FOR UPDATE OF l
), changed AS (
	UPDATE latchkit_locks l SET
		(holders, expires) = (
			SELECT coalesce(jsonb_object_agg(e.owner, e.entry), '{}'),
				CASE WHEN c.plain THEN l.expires ELSE coalesce(max((e.entry ->> 'until')::timestamptz), now()) END
			FROM jsonb_each(CASE WHEN c.micros > 0 THEN l.holders || jsonb_build_object('` + doneOwner + `', ` + newEntrySQL + `)
				ELSE l.holders END) AS e (owner, entry)
			WHERE e.owner <> c.owner AND (e.entry ->> 'until')::timestamptz > now()),
		fence = GREATEST(l.fence, c.fence),
		result = CASE WHEN c.micros > 0 THEN ` + resultSQL + ` ELSE l.result END
	FROM locked c WHERE ` + isRowOfCallSQL + `
	RETURNING c.n, c.plain, l.fence
)
SELECT c.n, ` + clockSQL + `, changed.fence, ` + isTakenSQL + `,
	(SELECT ` + skipCommitWaitSQL + ` FROM changed HAVING bool_and(plain))
FROM calls c LEFT JOIN changed USING (n)`

// inspectSQL returns what occupies each key, or only NULLs.
const inspectSQL = `SELECT c.n, ` + clockSQL + `, l.fence, l.holders, coalesce(octet_length(l.result), 0)
FROM jsonb_to_recordset($1::jsonb) AS c (op text, n int, key text COLLATE "C")
LEFT JOIN latchkit_locks l ON ` + isRowOfCallSQL + ` AND ` + isOccupiedSQL + `
WHERE op = 'inspect'`

// forceReleaseSQL frees each key, whoever holds it.
const forceReleaseSQL = `WITH calls AS (
	SELECT * FROM jsonb_to_recordset($1::jsonb) AS c (op text, n int, key text COLLATE "C") WHERE op = 'force'
), locked AS (
	SELECT c.key FROM calls c JOIN latchkit_locks l ON ` + isRowOfCallSQL + ` WHERE ` + isOccupiedSQL + `
	ORDER BY c.key FOR UPDATE OF l
), changed AS (
	UPDATE latchkit_locks l SET holders = '{}', result = NULL, expires = now() FROM locked c WHERE ` + isRowOfCallSQL + `
)
SELECT n FROM calls`
