//go:build unix

package pglock_test

import (
	"errors"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// This file has the calls that begin well, and must not report a success.

// The server sends a statement's rows before it commits.
func TestCommit_Fails(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		backend, held := db.backend(), newHold("held")
		_, err := claim(backend, held)
		must(t, err)
		db.exec(`CREATE FUNCTION fail() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE disk_full; END';
			CREATE CONSTRAINT TRIGGER fail AFTER INSERT OR UPDATE ON latchkit_locks INITIALLY DEFERRED
				FOR EACH ROW EXECUTE FUNCTION fail()`)

		_, err = claim(backend, newHold("free"))
		wantInconclusive(t, err)
		_, err = extend(backend, held)
		wantInconclusive(t, err)
		wantInconclusive(t, release(backend, held, driver.After{Keep: time.Hour, Result: []byte("receipt")}))
		wantInconclusive(t, release(backend, newHold("lost"), driver.After{Keep: time.Hour, Late: true}))
		wantInconclusive(t, backend.(driver.Inspector).ForceRelease(t.Context(), held.Key))
	})
}

// Another owner takes the key after the statement has read its row.
func TestRelease_LosesARace(t *testing.T) {
	onEachDriver(t, func(t *testing.T, db *database) {
		backend := db.backend()
		for _, c := range []struct {
			key    string
			parked bool
			after  driver.After
		}{
			{"transfer", true, driver.After{}},
			{"completion", false, driver.After{Keep: time.Hour, Result: []byte("receipt")}},
			{"late-completion", false, driver.After{Keep: time.Hour, Result: []byte("receipt"), Late: true}},
		} {
			h := newHold(c.key)
			_, err := claim(backend, h)
			must(t, err)
			if c.after.Late {
				must(t, release(backend, h, driver.After{}))
			}
			h.Parked = c.parked

			winner := db.begin(`UPDATE latchkit_locks SET holders = '{"a": {"until": "2200-01-01T00:00:00Z"}}', expires = '2200-01-01'
				WHERE key = '` + c.key + `'`)
			loser := async(func() (bool, error) { return false, release(backend, h, c.after) })
			db.awaitBlocked(1)
			must(t, winner.Commit())

			if _, err := loser(); !errors.Is(err, core.ErrLost) {
				t.Errorf("%s: got error %v, want %v", c.key, err, core.ErrLost)
			}
		}
	})
}
