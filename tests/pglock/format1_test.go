//go:build unix

package pglock_test

import (
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/pglock"
)

// This file fixes format 1 of the table. Do not change its SQL: stored rows must keep opening.

const format1Table = `CREATE TABLE latchkit_locks (key text COLLATE "C" PRIMARY KEY, holders jsonb NOT NULL, fence bigint NOT NULL,
	fingerprint bytea, result bytea, expires timestamptz NOT NULL) WITH (vacuum_truncate = off);
CREATE INDEX latchkit_locks_expires ON latchkit_locks (expires)`

const format1Rows = `INSERT INTO latchkit_locks VALUES
	('shop:held%20%FF%25', '{"00112233445566778899aabbccddeeff": {"until": "2200-01-01T01:00:00.000001+01:00",
		"since": "2026-01-02T03:04:05.678Z", "label": "web%201", "note": "trace%00", "unknown": 1}}',
		1767323045678000, '\x7000', NULL, '2200-01-01 00:00:00.000001+00'),
	('shop:completed', '{"done": {"until": "2200-01-01T00:00:00+00:00", "since": "2026-01-02T03:04:05Z"}}',
		1767323045678000, '\x7000', '\x00ff', '2200-01-01 00:00:00+00'),
	('shop:released', '{}', 9000000000000000, '', NULL, '2026-01-02 03:04:05+00'),
	('shop:expired', '{"done": {"until": "2001-01-01T00:00:00+00:00"}}', 1, '', '\x00ff', '2001-01-01 00:00:00+00'),
	('shop:' || repeat('k', 251) || ' sha256:1884048645df4b6f1b8bf8fcf27ce8b5b665444a3bcb9e465962aa9ac8314d19',
		'{"done": {"until": "2200-01-01T00:00:00+00:00"}}', 1, '', 'hashed', '2200-01-01 00:00:00+00'),
	('shop:' || repeat('k', 507), '{"done": {"until": "2200-01-01T00:00:00+00:00"}}', 1, '', 'plain', '2200-01-01 00:00:00+00')`

// describeTable returns the columns, indexes and settings of the table.
func (db *database) describeTable() string {
	return db.queryText(`SELECT concat_ws(E'\n',
		(SELECT string_agg(concat_ws(' ', attname, atttypid::regtype, attnotnull, attcollation), ', ' ORDER BY attnum)
			FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0),
		(SELECT string_agg(pg_get_indexdef(indexrelid), ', ' ORDER BY indisprimary) FROM pg_index WHERE indrelid = c.oid),
		reloptions) FROM pg_class c WHERE oid = 'latchkit_locks'::regclass`)
}

// recreateTable replaces the table of Schema, and checks that statements make the same one.
func (db *database) recreateTable(statements string) {
	db.t.Helper()
	fromSchema := db.describeTable()
	db.exec(`DROP TABLE latchkit_locks`)
	db.exec(statements)
	if got := db.describeTable(); got != fromSchema {
		db.t.Errorf("the statements create\n%s\nbut Schema creates\n%s", got, fromSchema)
	}
}

func TestFormat1_RowsOpen(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		db.recreateTable(format1Table)
		db.exec(format1Rows)
		db.exec(pglock.Schema())
		backend := db.backend()
		locks := newEngine(t, backend, core.WithPrefix("shop:"))

		const held = "held \xff%"
		if busy := refusal(t, locks, held); busy.Completed || busy.Fingerprint != "p\x00" || busy.Note != "trace\x00" {
			t.Errorf("the refusal is %+v, want a held key with the row's fingerprint and note", busy)
		}
		info, err := locks.Inspect(t.Context(), held)
		must(t, err)
		if h := info.Holders[0]; h.Label != "web 1" || h.Since.UnixMilli() != 1767323045678 || h.Fence != 1767323045678000 {
			t.Errorf("the holder is %+v, want web 1 since 1767323045678 ms, with the fence 1767323045678000", h)
		}
		h := driver.Hold{Key: driver.Key{Prefix: "shop:", Name: held}, Owner: "00112233445566778899aabbccddeeff"}
		_, err = backend.Release(t.Context(), h, driver.After{})
		must(t, err)

		wantResult(t, locks, "completed", "\x00\xff")
		wantResult(t, locks, strings.Repeat("k", 508), "hashed")
		wantResult(t, locks, strings.Repeat("k", 507), "plain")
		acquire(t, locks, "expired")
		if got := acquire(t, locks, "released").Fence(); got != 9000000000000001 {
			t.Errorf("got the fencing token %d", got)
		}
	})
}

// Older processes read what newer ones write.
func TestFormat1_IsWritten(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		backend := db.backend()
		h := driver.Hold{
			Key: driver.Key{Prefix: "shop:", Name: "a \xff%"}, Owner: "00112233445566778899aabbccddeeff", TTL: time.Hour,
			Since: time.UnixMilli(1767323045678), Label: "web 1", Note: "trace\x00", Fingerprint: "p\x00",
		}
		wantRow := func(want string) {
			t.Helper()
			got := db.queryText(`SELECT concat_ws(' | ', key, replace(holders::text, to_jsonb(expires)::text, 'EXPIRES'), fingerprint, result)
				FROM latchkit_locks WHERE NOT ` + isPadding)
			if got != want {
				t.Errorf("got  %s\nwant %s", got, want)
			}
		}
		const entry = `{"note": "trace%00", "label": "web%201", "since": "2026-01-02T03:04:05.678Z", "until": EXPIRES}`

		_, err := backend.Acquire(t.Context(), h)
		must(t, err)
		wantRow(`shop:a%20%FF%25 | {"00112233445566778899aabbccddeeff": ` + entry + `} | \x7000`)

		_, err = backend.Release(t.Context(), h, driver.After{})
		must(t, err)
		wantRow(`shop:a%20%FF%25 | {} | \x7000`)

		_, err = backend.Acquire(t.Context(), h)
		must(t, err)
		_, err = backend.Release(t.Context(), h, driver.After{Keep: time.Minute, Result: []byte{0, 0xff}})
		must(t, err)
		wantRow(`shop:a%20%FF%25 | {"done": ` + entry + `} | \x7000 | \x00ff`)
	})
}
