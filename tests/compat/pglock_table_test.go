//go:build unix

package compat

import (
	"database/sql"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
)

// A lockTable is the table of pglock that two releases share, and the settings of their processes.
type lockTable struct {
	db                     *sql.DB
	driverName, dataSource string
	ttl                    time.Duration
	binaries               map[string]string // by the name of the peer
}

// startLockTable starts a PostgreSQL. The first peer creates the table.
func startLockTable(t *testing.T, driverName string, ttl time.Duration, binaries map[string]string) lockTable {
	t.Helper()

	dataSource := startPostgres(t).Value
	db, err := sql.Open("pgx", dataSource)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	return lockTable{db, driverName, dataSource, ttl, binaries}
}

func (l lockTable) startPeer(t *testing.T, name string) *peer {
	t.Helper()

	return startPeer(t, l.binaries[name], name, "pglock", []string{"-ttl", l.ttl.String(), l.driverName, l.dataSource})
}

func (l lockTable) exec(t *testing.T, query string, args ...any) {
	t.Helper()

	if _, err := l.db.ExecContext(t.Context(), query, args...); err != nil {
		t.Fatal(err)
	}
}

func (l lockTable) queryText(t *testing.T, query string, args ...any) (text string) {
	t.Helper()

	if err := l.db.QueryRowContext(t.Context(), query, args...).Scan(&text); err != nil {
		t.Fatal(err)
	}
	return text
}

// putFenceAhead gives a new key a fencing token that is an hour ahead of the clock, and returns it.
// Later tokens then grow only if each release records its own and reads the other's.
func (l lockTable) putFenceAhead(t *testing.T, key string) int64 {
	t.Helper()

	fence := time.Now().Add(time.Hour).UnixMicro()
	l.exec(t, `INSERT INTO latchkit_locks (key, holders, fence, expires) VALUES ($1, '{}', $2, now())`, "shop:"+key, fence)
	return fence
}

// auditSQL records every write that breaks a rule on which released statements rely. They take a row
// with holders for occupied exactly until expires. A row without holders is free whatever expires
// says, but is swept only after it.
const auditSQL = `
CREATE TABLE violations (description text);

CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
	latest timestamptz := (SELECT max((value ->> 'until')::timestamptz) FROM jsonb_each(NEW.holders));
	broken text := CASE
		WHEN NEW.holders <> '{}' AND NEW.expires IS DISTINCT FROM latest THEN 'expires is not the latest deadline in holders'
		WHEN NEW.holders = '{}' AND NEW.expires > clock_timestamp() + interval '1 minute' THEN 'a free row expires in over a minute'
		WHEN NEW.fence < OLD.fence THEN 'the fencing token has decreased'
	END;
BEGIN
	INSERT INTO violations SELECT format('%s: %s became %s', broken, OLD, NEW) WHERE broken IS NOT NULL;
	RETURN NULL;
END
$$;

CREATE TRIGGER audit AFTER INSERT OR UPDATE ON latchkit_locks FOR EACH ROW EXECUTE FUNCTION audit()`

// wantNoViolations reports the first writes that auditSQL has recorded since the last call.
func (l lockTable) wantNoViolations(t *testing.T) {
	t.Helper()

	const takeSQL = `WITH taken AS (DELETE FROM violations RETURNING description)
		SELECT coalesce(string_agg(description, E'\n'), '') FROM (SELECT description FROM taken LIMIT 3) AS shown`
	if violations := l.queryText(t, takeSQL); violations != "" {
		t.Errorf("writes broke the format of the table:\n%s", violations)
	}
}
