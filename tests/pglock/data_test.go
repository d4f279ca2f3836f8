//go:build unix

package pglock_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

func TestAnyBytes_StayData(t *testing.T) {
	var everyByte []byte
	for b := range 256 {
		everyByte = append(everyByte, byte(b))
	}
	long := strings.Repeat("k", 600)
	texts := []string{
		`'); DROP TABLE latchkit_locks; --`, `$1 $$ \ \x41 \u0000 "}`, "done", "a b", "a%20b", "A B", "订单", "\x00", "\xff\xfe",
		string(everyByte[:128]), string(everyByte[128:]), long + "1", long + "2",
	}

	onEachPath(t, func(t *testing.T, db *database) {
		locks, other := db.engine(), db.engine()
		for _, text := range texts { // none of them finds an earlier key completed
			short := text[:min(len(text), 128)]
			lease := acquire(t, locks, text, core.WithLabel(short), core.WithFingerprint(short))
			must(t, lease.Complete(t.Context(), []byte(text), time.Hour))

			wantResult(t, other, text, text)
			info, err := other.Inspect(t.Context(), text)
			must(t, err)
			if busy := refusal(t, other, text); busy.Fingerprint != short || info.Holders[0].Label != short || info.Answer != len(text) {
				t.Errorf("key %q: got the refusal %+v and the info %+v, want the fingerprint, label and result size that were stored", text, busy, info)
			}
		}

		for key, result := range map[string][]byte{"nil": nil, "empty": {}, "large": bytes.Repeat(everyByte, 1<<10)} {
			must(t, acquire(t, locks, key).Complete(t.Context(), result, time.Hour))
			if got := refusal(t, other, key).Result; !bytes.Equal(got, result) || (got == nil) != (result == nil) {
				t.Errorf("%s: got a result of %d bytes, nil: %v", key, len(got), got == nil)
			}
		}
	})
}

func TestSessionSettings_ChangeNothing(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		acquire(t, db.with("timezone=Asia/Kathmandu").engine(), "k")
		if left := refusal(t, db.with("timezone=America/St_Johns").engine(), "k").RetryAfter; left > time.Hour || left < 50*time.Minute {
			t.Errorf("%v of an hour are left", left)
		}
	})
}

func TestMalformedRow_IsAConflict(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		db.exec(`INSERT INTO latchkit_locks VALUES ('k', '["maintenance"]', 0, NULL, NULL, 'infinity')`)
		_, err := db.engine().Acquire(t.Context(), "k")
		wantError(t, err, core.ErrConflict)
	})
}

func TestSweep_DeletesOnlyEndedRows(t *testing.T) {
	onEachPath(t, func(t *testing.T, db *database) {
		db.exec(`INSERT INTO latchkit_locks (key, holders, fence, expires)
			SELECT 'old ' || n, '{}'::jsonb, 1, now() - interval '2 minutes' FROM generate_series(1, 1200) n
			UNION ALL VALUES
				('abandoned', '{"a": {"until": "2001-01-01T00:00:00Z"}}'::jsonb, 1, '2001-01-01'::timestamptz),
				('ahead', '{}', 9000000000000000, now() - interval '2 minutes'),
				('completed', '{"done": {"until": "2200-01-01T00:00:00Z"}}', 1, '2200-01-01'),
				('locked', '{}', 1, now() - interval '3 minutes'),
				('recent', '{}', 1, now())`)
		db.begin(`SELECT FROM latchkit_locks WHERE key = 'locked' FOR UPDATE`)

		acquire(t, db.engine(), "held")
		testwait.Until(t, "the sweep", func() bool { return db.queryInt(`SELECT count(*) FROM latchkit_locks WHERE NOT `+isPadding) <= 5 })
		if got := db.queryText(`SELECT string_agg(key, ' ' ORDER BY key) FROM latchkit_locks WHERE NOT ` + isPadding); got != "ahead completed held locked recent" {
			t.Errorf("the rows after the sweep are %q, want ahead, completed, held, locked and recent", got)
		}
		db.wantPadding(paddingRows)
	})
}

const endedRowsSQL = `INSERT INTO latchkit_locks SELECT 'old' || n, '{}', 1, '', NULL, now() - interval '2 minutes' FROM generate_series(1, 10) n`

func (db *database) awaitSweep() {
	db.t.Helper()
	testwait.Until(db.t, "the sweep", func() bool { return db.queryInt(`SELECT count(*) FROM latchkit_locks WHERE key LIKE 'old%'`) == 0 })
}

func TestSweep_FrozenProcessHoldsNoRow(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		db.exec(endedRowsSQL)
		proxy := startProxy(t, db.socket)
		proxy.freezeAfter("DELETE FROM")

		acquire(t, db.at(proxy.socket).engine(), "k")
		db.awaitSweep()
		acquire(t, db.engine(), "old1")
	})
}

func TestSweep_RepeatsAfterASerializationFailure(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		db.exec(endedRowsSQL + `; CREATE SEQUENCE sweeps;
			CREATE FUNCTION fail_once() RETURNS trigger LANGUAGE plpgsql AS
				'BEGIN IF nextval(''sweeps'') = 1 THEN RAISE serialization_failure; END IF; RETURN NULL; END';
			CREATE TRIGGER fail_once AFTER DELETE ON latchkit_locks EXECUTE FUNCTION fail_once()`)

		acquire(t, db.engine(), "k")
		db.awaitSweep()
	})
}

// The test is not parallel, because it captures the default logger.
func TestSweep_FailureIsLoggedOnce(t *testing.T) {
	sqltest.Require(t, "postgres")
	server, err := sqltest.SharedPostgres()
	must(t, err)
	db := newDatabase(t, server, clients[0])
	role := db.newRole()
	db.exec("GRANT SELECT, INSERT, UPDATE ON latchkit_locks TO " + role)

	log := logtest.Capture(t)
	locks := db.with("user=" + role).engine()
	testwait.Until(t, "the warning", func() bool {
		must(t, acquire(t, locks, "k").Release(t.Context()))
		return strings.Contains(log.String(), "DELETE privilege")
	})

	for range 50 {
		must(t, acquire(t, locks, "k").Release(t.Context()))
	}
	if n := strings.Count(log.String(), "were not deleted"); n != 1 {
		t.Errorf("%d sweeps within a minute:\n%s", n, log)
	}
}
