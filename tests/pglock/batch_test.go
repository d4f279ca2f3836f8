//go:build unix

package pglock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// This file has the tests of calls that share a statement.

// whenSent repeats a call that a busy machine has kept from being sent.
func whenSent[T any](call func() (T, error)) (T, error) {
	for attempt := 1; ; attempt++ {
		if value, err := call(); !errors.Is(err, driver.ErrUnsent) || attempt == 10 {
			return value, err
		}
	}
}

func claim(backend core.Backend, h driver.Hold) (driver.Grant, error) {
	return whenSent(func() (driver.Grant, error) { return backend.Acquire(context.Background(), h) })
}

func extend(backend core.Backend, h driver.Hold) (driver.Grant, error) {
	return whenSent(func() (driver.Grant, error) { return backend.Extend(context.Background(), h) })
}

func release(backend core.Backend, h driver.Hold, after driver.After) error {
	_, err := whenSent(func() (bool, error) { return backend.Release(context.Background(), h, after) })
	return err
}

// wantShared checks that the rows that match a condition were written by fewer transactions.
func (db *database) wantShared(condition string) {
	db.t.Helper()
	rows := db.queryInt(`SELECT count(*) FROM latchkit_locks WHERE ` + condition)
	if writers := db.queryInt(`SELECT count(DISTINCT xmin::text) FROM latchkit_locks WHERE ` + condition); writers >= rows {
		db.t.Errorf("%d transactions wrote the %d rows with %s, want fewer", writers, rows, condition)
	}
}

// resultOf returns a result that differs from key to key, and is sometimes nil or empty.
func resultOf(i int) []byte {
	if i%5 == 0 {
		return nil
	}
	return []byte(strings.Repeat(fmt.Sprint(i, "\x00"), i%7))
}

func wantStoredResult(err error, i int) error {
	var busy *core.NotAcquiredError
	if !errors.As(err, &busy) || !busy.Completed {
		return fmt.Errorf("got error %w, want a completion", err)
	}
	if want := resultOf(i); string(busy.Result) != string(want) || (busy.Result == nil) != (want == nil) {
		return fmt.Errorf("got the result %#v, want %#v", busy.Result, want)
	}
	return nil
}

func TestSharedStatement_Claims(t *testing.T) {
	onDistant(t, func(t *testing.T, db *database) {
		const keys, aheadOfClock = 120, 9_000_000_000_000_000
		backend := db.backend()
		holdOf := func(i int) driver.Hold {
			h := newHold(fmt.Sprint([]string{"free", "held", "completed"}[i%3], i))
			h.Fingerprint, h.Fence = fmt.Sprint("work ", i), aheadOfClock+int64(i)
			return h
		}
		inParallel(t, keys, func(i int) (err error) {
			h := holdOf(i)
			if i%3 > 0 {
				_, err = claim(backend, h)
			}
			if i%3 == 2 && err == nil {
				err = release(backend, h, driver.After{Keep: time.Hour, Result: resultOf(i)})
			}
			return err
		})
		db.wantShared(`key LIKE 'completed%'`)

		inParallel(t, keys, func(i int) error {
			h := holdOf(i)
			grant, err := claim(backend, h)

			var busy *core.NotAcquiredError
			switch {
			case i%3 == 0 && (err != nil || grant.Fence != h.Fence):
				return fmt.Errorf("got %+v and error %w, want the fencing token %d", grant, err, h.Fence)
			case i%3 == 1 && (!errors.As(err, &busy) || busy.Completed):
				return fmt.Errorf("got error %w, want a holder", err)
			case i%3 == 1 && busy.Fingerprint != h.Fingerprint:
				return fmt.Errorf("the holder has the fingerprint %q, want %q", busy.Fingerprint, h.Fingerprint)
			case i%3 == 2:
				return wantStoredResult(err, i)
			}
			return nil
		})
		db.wantShared(`key LIKE 'free%'`)
	})
}

func TestSharedStatement_RenewalsAndReleases(t *testing.T) {
	onDistant(t, func(t *testing.T, db *database) {
		const keys = 120
		backend := db.backend()
		holds := make([]driver.Hold, keys)
		wants := []error{nil, nil, driver.ErrGone, driver.ErrTaken}
		inParallel(t, keys, func(i int) (err error) {
			holds[i] = newHold(fmt.Sprint([]string{"released", "completed", "gone", "taken"}[i%4], i))
			holds[i].TTL = time.Minute
			switch wants[i%4] {
			case nil:
				_, err = claim(backend, holds[i])
			case driver.ErrTaken:
				_, err = claim(backend, newHold(holds[i].Key.Name))
			}
			return err
		})
		compare := func(i int, err error) error {
			if err != wants[i%4] {
				return fmt.Errorf("got error %w, want %w", err, wants[i%4])
			}
			return nil
		}

		inParallel(t, keys, func(i int) error {
			_, err := extend(backend, holds[i])
			return compare(i, err)
		})
		db.wantShared(`key LIKE 'released%'`)

		inParallel(t, keys, func(i int) error {
			after := driver.After{Keep: time.Hour, Result: resultOf(i)}
			if i%4 == 0 {
				after = driver.After{}
			}
			return compare(i, release(backend, holds[i], after))
		})
		db.wantShared(`key LIKE 'completed%'`)

		inParallel(t, keys, func(i int) error {
			info, err := whenSent(func() (driver.Info, error) { return backend.(driver.Inspector).Inspect(t.Context(), holds[i].Key) })
			if err != nil || info.Completed != (i%4 == 1) || info.Held != (i%4 == 3) {
				return fmt.Errorf("inspecting %s returned %+v and error %w", holds[i].Key, info, err)
			}
			if info.Completed {
				_, err = claim(backend, newHold(holds[i].Key.Name))
				return wantStoredResult(err, i)
			}
			return nil
		})
	})
}

// Each process uses the same keys in an order of its own. A deadlock would fail a statement with 40P01.
func TestSharedStatement_NoDeadlock(t *testing.T) {
	onEachPath(t, func(t *testing.T, db *database) {
		const processes, keys, rounds = 3, 32, 6
		var backends []core.Backend
		for range processes {
			backends = append(backends, db.backend())
		}
		onAllKeys := func(call func(backend core.Backend, process, key int) error) {
			t.Helper()
			order := rand.Perm(processes * keys)
			inParallel(t, len(order), func(i int) error {
				process, key := order[i]/keys, order[i]%keys
				err := call(backends[process], process, key)
				if errors.Is(err, core.ErrNotAcquired) {
					return nil
				}
				return err
			})
		}

		// Rows are slow to change, so that the statements overlap.
		db.exec(`CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.0005); RETURN NEW; END'`)
		db.exec(`CREATE TRIGGER slow BEFORE INSERT OR UPDATE ON latchkit_locks FOR EACH ROW EXECUTE FUNCTION slow()`)

		for range rounds {
			var owners [keys]string
			onAllKeys(func(backend core.Backend, _, key int) error {
				h := newHold(fmt.Sprint(key))
				_, err := claim(backend, h)
				if err == nil {
					owners[key] = h.Owner
				}
				return err
			})

			var joined [processes][keys]driver.Hold
			onAllKeys(func(backend core.Backend, process, key int) error {
				h := newHold(fmt.Sprint(key))
				h.Join, joined[process][key] = owners[key], h
				_, err := claim(backend, h)
				return err
			})
			onAllKeys(func(backend core.Backend, process, key int) error {
				return release(backend, joined[process][key], driver.After{})
			})
			onAllKeys(func(backend core.Backend, _, key int) error {
				_, err := whenSent(func() (bool, error) {
					return false, backend.(driver.Inspector).ForceRelease(t.Context(), driver.Key{Name: fmt.Sprint(key)})
				})
				return err
			})
		}
	})
}
