//go:build unix

package sqllock_test

import (
	"database/sql"
	"fmt"
	"testing"
	"time"

	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/sqllock"
)

// transact runs fn in a transaction. Like go-zero's TransactCtx, it reports a failed rollback in
// place of the error of fn.
func (db *database) transact(fn func(tx *sql.Tx, in sqllock.Tx) error) error {
	tx, err := db.Begin()
	must(db.t, err)
	if err = fn(tx, sqllock.Managed(db.dialect.Tx(tx))); err == nil {
		return tx.Commit()
	}
	if rollbackErr := tx.Rollback(); rollbackErr != nil {
		return fmt.Errorf("rollback after %q: %w", err.Error(), rollbackErr)
	}
	return err
}

func TestManaged_ErrorsArriveUnchanged(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		pay := func(fingerprint string, failure error) error {
			return db.transact(func(tx *sql.Tx, in sqllock.Tx) error {
				s := sqllock.Submission{Key: "a", Fingerprint: fingerprint, Keep: time.Hour}
				_, err := sqllock.Once(t.Context(), in, s, func() (int, error) {
					_, err := tx.Exec(insertCharge)
					must(t, err)
					return 1, failure
				})
				return err
			})
		}

		wantError(t, pay("5 EUR", errDeclined), errDeclined)
		must(t, pay("5 EUR", nil))
		must(t, pay("5 EUR", nil))
		wantError(t, pay("5000 EUR", nil), sqllock.ErrMismatch)
		db.wantRows("charges", 1)

		ended := acquire(t, newLocks(t), "order:42")
		must(t, ended.Release(t.Context()))
		err := db.transact(func(_ *sql.Tx, in sqllock.Tx) error { return sqllock.Fence(t.Context(), in, ended) })
		wantError(t, err, core.ErrLost)
	})
}

// GORM rolls a nested transaction back to its savepoint, and the outer one goes on.
func TestManaged_NestedGORMTransactions(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		if db.dialect == sqllock.SQLite {
			t.Skip("GORM's SQLite driver needs cgo")
		}
		consume := func(batch *gorm.DB, message string) error {
			return batch.Transaction(func(tx *gorm.DB) error {
				in := sqllock.Managed(db.dialect.Tx(tx.Statement.ConnPool.(gorm.Tx)))
				_, err := sqllock.Once(t.Context(), in, submission(message), func() (string, error) {
					err := tx.Exec(insertCharge).Error
					if err == nil && message == "bad" {
						err = errDeclined
					}
					return "batch", err
				})
				return err
			})
		}

		must(t, db.openGORM(&gorm.Config{Logger: logger.Discard}).Transaction(func(batch *gorm.DB) error {
			wantError(t, consume(batch, "first"), nil)
			wantError(t, consume(batch, "bad"), errDeclined)
			return consume(batch, "third")
		}))

		db.wantRows("charges", 2)
		db.wantReceipt(submission("first"), "redelivery", "batch")
		db.wantReceipt(submission("bad"), "redelivery", "redelivery")
		db.wantReceipt(submission("third"), "redelivery", "batch")
	})
}

func TestManaged_CommitAfterAnErrorCausesNoSecondRun(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		tx := db.begin()
		_, err := sqllock.Once(t.Context(), sqllock.Managed(tx.in), submission("a"), func() (int, error) {
			must(t, tx.exec(insertCharge))
			return 0, errDeclined
		})
		wantError(t, err, errDeclined)
		must(t, tx.commit())

		_, err = charge(db.begin(), submission("a"), "again")
		wantError(t, err, core.ErrConflict)
		db.wantRows("charges", 1)
	})
}
