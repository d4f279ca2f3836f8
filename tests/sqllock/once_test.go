//go:build unix

package sqllock_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/sqllock"
)

const insertCharge = `INSERT INTO charges (submission) VALUES ('any')`

var errDeclined = errors.New("card declined")

func submission(key string) sqllock.Submission { return sqllock.Submission{Key: key, Keep: time.Hour} }

// charge inserts a charge under Once, with receipt as the function's value.
func charge(tx *transaction, s sqllock.Submission, receipt string) (string, error) {
	return sqllock.Once(context.Background(), tx.in, s, func() (string, error) {
		return receipt, tx.exec(insertCharge)
	})
}

// chargeAndCommit runs a whole transaction, and repeats it after a serialization failure.
func (db *database) chargeAndCommit(level sql.IsolationLevel, s sqllock.Submission, receipt string) (string, error) {
	for {
		tx, err := db.beginTx(context.Background(), level)
		if err != nil {
			return "", err
		}
		got, err := charge(tx, s, receipt)
		if err == nil {
			err = tx.commit()
		}
		if !isSerializationFailure(err) {
			return got, err
		}
	}
}

func (db *database) wantReceipt(s sqllock.Submission, receipt, want string) {
	db.t.Helper()
	if got, err := db.chargeAndCommit(sql.LevelDefault, s, receipt); got != want || err != nil {
		db.t.Errorf("Once returned %q, %v; want %q", got, err, want)
	}
}

// wantRolledBack commits like a caller that ignores an error, and expects that to fail.
func (db *database) wantRolledBack(tx *transaction) {
	db.t.Helper()
	if err := tx.commit(); err == nil {
		db.t.Error("the transaction could still be committed")
	}
}

func TestOnce_ReturnsTheCommittedValue(t *testing.T) {
	onEachClient(t, func(t *testing.T, db *database) {
		// Keys that a collation, a length limit or missing quoting would confuse.
		long := strings.Repeat("k", 100_000)
		keys := []string{"a", "A", "a ", "a\x00", "\xff", "\xfe", long + "1", long + "2", `'); DROP TABLE charges; --`}
		for i, key := range keys {
			receipt := fmt.Sprintf("%d: it's \\ \x00 $1 ? 收据", i)
			db.wantReceipt(submission(key), receipt, receipt)
			db.wantReceipt(submission(key), "a second run", receipt)
		}
		db.wantRows("charges", len(keys))
	})
}

func TestOnce_RecordLastsForItsKeep(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		s := sqllock.Submission{Key: "a", Keep: 48 * time.Hour}
		db.wantReceipt(s, "first", "first")

		db.age(47)
		db.wantSwept(0)
		db.wantReceipt(s, "late retry", "first")

		db.age(2)
		db.wantSwept(1)
		db.wantReceipt(s, "new payment", "new payment")
	})
}

func TestOnce_RollbackIsNotRemembered(t *testing.T) {
	onEachClient(t, func(t *testing.T, db *database) {
		tx := db.begin()
		_, err := charge(tx, submission("a"), "first")
		must(t, err)
		must(t, tx.rollback())

		db.wantReceipt(submission("a"), "second", "second")
		db.wantRows("charges", 1)
	})
}

func TestOnce_WaitsForTheOpenTransaction(t *testing.T) {
	onEachClient(t, func(t *testing.T, db *database) {
		for _, level := range db.isolationLevels() {
			for _, want := range []string{"first", "second"} {
				s := submission(level.String() + want)
				first := db.beginAt(level)
				_, err := charge(first, s, "first")
				must(t, err)

				second := async(func() (string, error) { return db.chargeAndCommit(level, s, "second") })
				db.waitUntilBlocked()
				if want == "first" {
					must(t, first.commit())
				} else {
					must(t, first.rollback())
				}

				if got, err := second(); got != want || err != nil {
					t.Errorf("%v: the second caller got %q, %v; want %q", level, got, err, want)
				}
			}
		}
		db.wantRows("charges", 2*len(db.isolationLevels()))
	})
}

func TestOnce_ConcurrentDuplicates(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		for _, level := range db.isolationLevels() {
			var calls []func() (string, error)
			for i := range 8 {
				calls = append(calls, async(func() (string, error) {
					return db.chargeAndCommit(level, submission(level.String()), fmt.Sprint(i))
				}))
			}

			want, _ := calls[0]()
			for _, wait := range calls {
				if got, err := wait(); got != want || err != nil {
					t.Errorf("%v: got %q, %v; another caller got %q", level, got, err, want)
				}
			}
		}
		db.wantRows("charges", len(db.isolationLevels()))
	})
}

// A transaction whose snapshot is older than the record must not run the function.
func TestOnce_AfterAnEarlierRead(t *testing.T) {
	onEachClient(t, func(t *testing.T, db *database) {
		db.skipSQLite()
		late := db.beginAt(sql.LevelRepeatableRead)
		must(t, late.scan(`SELECT count(*) FROM charges`, new(int)))
		db.wantReceipt(submission("a"), "first", "first")

		got, err := charge(late, submission("a"), "second")
		if got != "first" && !isSerializationFailure(err) {
			t.Errorf("got %q, %v; want the first value or a serialization failure", got, err)
		}
		late.commit()
		db.wantRows("charges", 1)
	})
}

// The transactions are interleaved on one goroutine, so any waiting would time the test out.
func TestOnce_DifferentKeysNeverConflict(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		db.skipSQLite()
		locks := newLocks(t)
		for _, level := range db.isolationLevels() {
			key := func(kind string, i int) string { return fmt.Sprint(level, kind, i) }
			var open []*transaction
			for i := range 3 {
				db.wantReceipt(submission(key("old", i)), "old", "old")
				open = append(open, db.beginAt(level))
			}

			for i, tx := range open {
				must(t, sqllock.Fence(t.Context(), tx.in, acquire(t, locks, key("order", i))))
			}
			for _, kind := range []string{"old", "new"} {
				for i, tx := range open {
					if got, err := charge(tx, submission(key(kind, i)), "new"); got != kind || err != nil {
						t.Fatalf("%v: %s key: got %q, %v", level, kind, got, err)
					}
				}
			}
			for _, tx := range open {
				must(t, tx.commit())
			}
		}
	})
}

func TestOnce_FailureRollsBack(t *testing.T) {
	onEachClient(t, func(t *testing.T, db *database) {
		for name, fail := range map[string]func(cancel func()) error{
			"error":  func(func()) error { return errDeclined },
			"panic":  func(func()) error { panic(errDeclined) },
			"Goexit": func(func()) error { runtime.Goexit(); return nil },
			"cancel": func(cancel func()) error { cancel(); return nil },
		} {
			tx := db.begin()
			ctx, cancel := context.WithCancel(t.Context())
			outcome := make(chan any)
			go func() {
				var result any
				defer func() {
					if p := recover(); p != nil {
						result = p
					}
					outcome <- result
				}()
				_, result = sqllock.Once(ctx, tx.in, submission(name), func() (int, error) {
					return 1, errors.Join(tx.exec(insertCharge), fail(cancel))
				})
			}()

			err, _ := (<-outcome).(error)
			switch name {
			case "error", "panic":
				wantError(t, err, errDeclined)
			case "cancel":
				wantError(t, err, context.Canceled)
			}
			cancel()
			db.wantRolledBack(tx)
			db.wantReceipt(submission(name), "retry", "retry")
		}
		db.wantRows("charges", 4)
	})
}

func TestOnce_Fingerprints(t *testing.T) {
	onEachClient(t, func(t *testing.T, db *database) {
		with := func(key, fingerprint string) sqllock.Submission {
			return sqllock.Submission{Key: key, Fingerprint: fingerprint, Keep: time.Hour}
		}
		long := strings.Repeat("\xff", 1000)
		db.wantReceipt(with("a", long+"1"), "secret", "secret")
		db.wantReceipt(with("a", long+"1"), "again", "secret")
		db.wantReceipt(with("a", ""), "again", "secret")
		db.wantReceipt(with("b", ""), "first", "first")
		db.wantReceipt(with("b", "any"), "again", "first")

		tx := db.begin()
		got, err := charge(tx, with("a", long+"2"), "again")
		wantError(t, err, sqllock.ErrMismatch)
		if strings.Contains(fmt.Sprint(got, err), "secret") {
			t.Errorf("a mismatch reveals the value: %q, %v", got, err)
		}
		db.wantRolledBack(tx)
		db.wantRows("charges", 2)
	})
}

// PostgreSQL reads the record in another way under SERIALIZABLE.
func TestOnce_MismatchAtEveryIsolationLevel(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		s := sqllock.Submission{Key: "a", Fingerprint: "amount=5", Keep: time.Hour}
		db.wantReceipt(s, "first", "first")

		s.Fingerprint = "amount=5000"
		for _, level := range db.isolationLevels() {
			if got, err := db.chargeAndCommit(level, s, "second"); !errors.Is(err, sqllock.ErrMismatch) {
				t.Errorf("%v: another request under the key got %q, %v; want ErrMismatch", level, got, err)
			}
		}
	})
}

func TestOnce_FirstCallerGetsTheDecodedValue(t *testing.T) {
	t.Parallel()
	type payment struct {
		Receipt string
		Card    string `json:"-"`
	}

	db := newDatabase(t, "sqlite").withTables()
	for _, caller := range []string{"the first caller", "the retry"} {
		tx := db.begin()
		got, err := sqllock.Once(t.Context(), tx.in, submission("a"), func() (payment, error) { return payment{"paid", "visa"}, nil })
		must(t, errors.Join(err, tx.commit()))
		if want := (payment{Receipt: "paid"}); got != want {
			t.Errorf("%s got %+v, want %+v", caller, got, want)
		}
	}
}

// onceOf returns a call of Once whose function returns value.
func onceOf[T any](s sqllock.Submission, value T) func(sqllock.Tx) error {
	return func(in sqllock.Tx) error {
		_, err := sqllock.Once(context.Background(), in, s, func() (T, error) { return value, nil })
		return err
	}
}

func TestOnce_BadInputCommitsNothing(t *testing.T) {
	type money struct{ cents int64 }
	cases := []struct {
		call func(sqllock.Tx) error
		want error
		text string
	}{
		{onceOf(submission(""), 1), core.ErrInvalidKey, "Key is empty"},
		{onceOf(sqllock.SubmissionOf(context.Background()), 1), core.ErrInvalidOption, "WithReplay, and the request's context"},
		{onceOf(sqllock.Submission{Key: "a", Keep: 999 * time.Millisecond}, 1), core.ErrInvalidOption, "999ms: must be 1s or more"},
		{onceOf(sqllock.Submission{Key: "a", Keep: -time.Hour}, 1), core.ErrInvalidOption, "must be 1s or more"},
		{onceOf(submission("a"), make(chan int)), core.ErrInvalidOption, "chan int"},
		{onceOf(submission("a"), math.NaN()), core.ErrInvalidOption, "JSON"},
		{onceOf(submission("a"), struct{ Amount money }{money{5}}), core.ErrInvalidOption, "money"},
		{onceOf(submission("a"), map[string]any{"id": 700000000000000123}), core.ErrInvalidOption, "JSON"},
		{func(in sqllock.Tx) error {
			_, err := sqllock.Once[int](context.Background(), in, submission("a"), nil)
			return err
		}, core.ErrInvalidOption, "function is nil"},
	}

	onEachEngine(t, func(t *testing.T, db *database) {
		for _, c := range cases {
			tx := db.begin()
			must(t, tx.exec(insertCharge))
			if err := c.call(tx.in); !errors.Is(err, c.want) || !strings.Contains(err.Error(), c.text) {
				t.Errorf("got error %v, want %v with %q", err, c.want, c.text)
			}
			db.wantRolledBack(tx)
		}
		db.wantRows("charges", 0)
		db.wantRows("latchkit", 0)
	})
}

func TestOnce_Limits(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		large := strings.Repeat("x", 100_000) // more than a MySQL BLOB holds
		forever := sqllock.Submission{Key: "a", Keep: math.MaxInt64}
		db.wantReceipt(forever, large, large)
		db.wantSwept(0)
		db.wantReceipt(forever, "again", large)

		for range 2 {
			tx := db.begin()
			must(t, onceOf[*int](submission("nil"), nil)(tx.in))
			must(t, tx.commit())
		}
	})
}

func TestOnce_MissingTable(t *testing.T) {
	onEachClient(t, func(t *testing.T, db *database) {
		db.exec(`DROP TABLE latchkit`)
		lease := acquire(t, newLocks(t), "order:42")
		fence := func(in sqllock.Tx) error { return sqllock.Fence(t.Context(), in, lease) }

		for _, call := range []func(sqllock.Tx) error{onceOf(submission("a"), 1), fence} {
			tx := db.begin()
			must(t, tx.exec(insertCharge))
			if err := call(tx.in); err == nil || !strings.Contains(err.Error(), "Dialect.Schema") {
				t.Errorf("got error %v, want one that names Dialect.Schema", err)
			}
			db.wantRolledBack(tx)
		}
		db.wantRows("charges", 0)
	})
}

func TestOnce_StoredValueDoesNotDecode(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		db.wantReceipt(submission("a"), "secret", "secret")

		tx := db.begin()
		_, err := sqllock.Once(t.Context(), tx.in, submission("a"), func() (int, error) {
			t.Error("the function ran again")
			return 0, nil
		})
		if err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("got error %v, want one without the value", err)
		}
		db.wantRolledBack(tx)
	})
}

func TestOnce_FunctionCommitsByItself(t *testing.T) {
	onEachClient(t, func(t *testing.T, db *database) {
		tx := db.begin()
		_, err := sqllock.Once(t.Context(), tx.in, submission("a"), func() (int, error) {
			must(t, tx.exec(insertCharge))
			return 1, tx.commit()
		})
		if err == nil {
			t.Error("Once reports success without a stored value")
		}

		_, err = charge(db.begin(), submission("a"), "again")
		wantError(t, err, core.ErrConflict)
		db.wantRows("charges", 1)
	})
}

// The server can end a transaction without the client's knowledge. Later statements then commit one
// by one, and must not record a value for work that was rolled back.
func TestOnce_RolledBackOnTheServer(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		tx := db.begin()
		_, err := sqllock.Once(t.Context(), tx.in, submission("a"), func() (string, error) {
			return "lost", errors.Join(tx.exec(insertCharge), tx.exec("ROLLBACK"))
		})
		if err == nil || !strings.Contains(err.Error(), "rolled back") {
			t.Errorf("got error %v", err)
		}
		db.wantRows("latchkit WHERE result IS NOT NULL", 0)
	})
}

// The rollback frees the key, so a retry can commit while the first function still runs.
func TestOnce_RolledBackAndOvertaken(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		tx := db.begin()
		_, err := sqllock.Once(t.Context(), tx.in, submission("a"), func() (string, error) {
			must(t, tx.exec("ROLLBACK"))
			db.wantReceipt(submission("a"), "retry", "retry")
			return "lost", nil
		})
		if err == nil || !strings.Contains(err.Error(), "rolled back") {
			t.Errorf("got error %v, want one that reports the rollback", err)
		}
		db.wantReceipt(submission("a"), "again", "retry")
	})
}

func TestOnce_Nested(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		nest := func(tx *transaction, outer, inner string) error {
			_, err := sqllock.Once(t.Context(), tx.in, submission(outer), func() (string, error) {
				return charge(tx, submission(inner), "inner")
			})
			return err
		}

		tx := db.begin()
		wantError(t, nest(tx, "a", "a"), core.ErrConflict)
		db.wantRolledBack(tx)

		tx = db.begin()
		must(t, nest(tx, "a", "b"))
		must(t, tx.commit())
		db.wantReceipt(submission("b"), "again", "inner")
	})
}

func TestOnce_InvalidTx(t *testing.T) {
	t.Parallel()
	call := onceOf(submission("a"), 1)
	for _, in := range []sqllock.Tx{{}, sqllock.Postgres.Tx(nil), sqllock.MySQL.Tx((*sql.Tx)(nil))} {
		wantError(t, call(in), core.ErrInvalidOption)
	}

	tx, err := newDatabase(t, "sqlite").Begin()
	must(t, err)
	wantError(t, call(sqllock.Dialect(0).Tx(tx)), core.ErrInvalidOption)
	wantError(t, tx.Commit(), sql.ErrTxDone)

	for _, notATx := range []any{new(sql.DB), new(sql.Conn)} {
		if _, ok := notATx.(sqllock.SQLTx); ok {
			t.Errorf("a %T is accepted as a transaction", notATx)
		}
	}
}

// sweepingTx calls beforeQuery between Once's failed INSERT and its read.
type sweepingTx struct {
	*sql.Tx
	beforeQuery func()
}

func (tx *sweepingTx) QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error) {
	tx.beforeQuery()
	tx.beforeQuery = func() {}
	return tx.Tx.QueryContext(ctx, query, args...)
}

func TestOnce_RecordIsSweptWhileItIsRead(t *testing.T) {
	t.Parallel()
	db := newDatabase(t, "postgres").withTables() // the others lock the record
	for _, level := range []sql.IsolationLevel{sql.LevelReadCommitted, sql.LevelSerializable} {
		s := submission(level.String())
		db.wantReceipt(s, "old", "old")
		db.expireAll()

		tx, err := db.BeginTx(t.Context(), &sql.TxOptions{Isolation: level})
		must(t, err)
		err = onceOf(s, "new")(db.dialect.Tx(&sweepingTx{tx, func() { db.wantSwept(1) }}))
		if level == sql.LevelReadCommitted {
			must(t, errors.Join(err, tx.Commit()))
			db.wantReceipt(s, "again", "new")
		} else {
			wantError(t, tx.Commit(), sql.ErrTxDone)
			db.wantReceipt(s, "retry", "retry")
		}
		db.exec(`DELETE FROM latchkit`)
	}
}
