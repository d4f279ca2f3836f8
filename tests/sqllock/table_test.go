//go:build unix

package sqllock_test

import (
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/sqllock"
)

// timeLiteral returns t as the column expires holds it.
func (db *database) timeLiteral(t time.Time) string {
	switch db.dialect {
	case sqllock.Postgres:
		return t.UTC().Format("'2006-01-02 15:04:05+00'")
	case sqllock.MySQL:
		return t.UTC().Format("'2006-01-02 15:04:05'")
	default:
		return fmt.Sprint(t.UnixMilli())
	}
}

func (db *database) expireAll() {
	db.exec(`UPDATE latchkit SET expires = ` + db.timeLiteral(time.Now().Add(-time.Hour)))
}

// age changes all rows as if the given number of hours had passed.
func (db *database) age(hours int) {
	db.exec(fmt.Sprintf(`UPDATE latchkit SET expires = expires - `+map[sqllock.Dialect]string{
		sqllock.Postgres: `interval '%d hours'`,
		sqllock.MySQL:    `INTERVAL %d HOUR`,
		sqllock.SQLite:   `%d * 3600000`,
	}[db.dialect], hours))
}

func (db *database) insertExpired(rows int) {
	past := db.timeLiteral(time.Now().Add(-time.Hour))
	var values []string
	for i := range rows {
		values = append(values, fmt.Sprintf("('%032d', %s)", i, past))
	}
	db.exec(`INSERT INTO latchkit (id, expires) VALUES ` + strings.Join(values, ", "))
}

func (db *database) wantExpiry(in time.Duration) {
	db.t.Helper()
	at := time.Now().Add(in)
	db.wantRows("latchkit WHERE expires BETWEEN "+db.timeLiteral(at.Add(-5*time.Minute))+" AND "+db.timeLiteral(at.Add(time.Minute)), 1)
}

func (db *database) wantSwept(want int64) {
	db.t.Helper()
	if got, err := db.dialect.Sweep(db.t.Context(), db.DB); got != want || err != nil {
		db.t.Errorf("Sweep deleted %d rows, %v; want %d", got, err, want)
	}
}

func hash(text string) []byte {
	sum := sha256.Sum256([]byte(text))
	return sum[:]
}

// Rows that were written by any release must keep their meaning.
func TestStoredFormat(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		db.wantReceipt(sqllock.Submission{Key: "a", Fingerprint: "f", Keep: 48 * time.Hour}, "paid", "paid")
		db.wantExpiry(48 * time.Hour)
		found := db.queryInt(`SELECT count(*) FROM latchkit WHERE id = ? AND fingerprint = ? AND result = ? AND fence IS NULL`,
			hash("once a"), hash("f"), []byte(`"paid"`))

		lease := acquire(t, newLocks(t), "a")
		for range 2 { // every use renews the row
			db.expireAll()
			tx := db.begin()
			must(t, errors.Join(sqllock.Fence(t.Context(), tx.in, lease), tx.commit()))
			db.wantExpiry(31 * 24 * time.Hour)
		}
		found += db.queryInt(`SELECT count(*) FROM latchkit WHERE id = ? AND fence = ? AND result IS NULL`, hash("fence a"), lease.Fence())

		if found != 2 {
			t.Errorf("%d of 2 rows have the expected format", found)
		}
	})
}

func TestSchema_ConcurrentStarts(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		for range 5 {
			db.exec(`DROP TABLE latchkit`)
			var starts []func() (sql.Result, error)
			for range 6 {
				starts = append(starts, async(func() (sql.Result, error) { return db.Exec(db.dialect.Schema()) }))
			}
			for _, wait := range starts {
				_, err := wait()
				must(t, err)
			}
		}

		// A later start neither waits for an open transaction nor loses its record.
		tx := db.begin()
		_, err := charge(tx, submission("a"), "first")
		must(t, err)
		db.exec(db.dialect.Schema())
		must(t, tx.commit())
		db.wantReceipt(submission("a"), "again", "first")
	})
}

func TestSchema_InvalidDialect(t *testing.T) {
	defer func() {
		err, _ := recover().(error)
		wantError(t, err, core.ErrInvalidOption)
	}()
	sqllock.Dialect(9).Schema()
}

func TestSweep_RecordCountsUntilItIsDeleted(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		db.wantReceipt(submission("expired"), "first", "first")
		db.expireAll()
		db.wantReceipt(submission("kept"), "first", "first")
		db.wantReceipt(submission("expired"), "second", "first")

		db.wantSwept(1)
		db.wantReceipt(submission("expired"), "third", "third")
		db.wantReceipt(submission("kept"), "second", "first")
	})
}

func TestSweep_ConcurrentBatches(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		const rows = 1600 // more than a batch for each sweeper
		db.insertExpired(rows)

		sweep := func() (int64, error) { return db.dialect.Sweep(t.Context(), db.DB) }
		var total int64
		for _, wait := range []func() (int64, error){async(sweep), async(sweep)} {
			deleted, err := wait()
			must(t, err)
			total += deleted
		}
		if total != rows {
			t.Errorf("the sweepers deleted %d rows, want %d", total, rows)
		}
		db.wantRows("latchkit", 0)
	})
}

func TestSweep_SkipsLockedRows(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		db.skipSQLite()
		lease := acquire(t, newLocks(t), "order:42")
		tx := db.begin()
		must(t, errors.Join(sqllock.Fence(t.Context(), tx.in, lease), tx.commit()))
		for i := range 10 {
			db.wantReceipt(submission(fmt.Sprint(i)), "paid", "paid")
		}
		db.expireAll()

		tx = db.begin()
		must(t, sqllock.Fence(t.Context(), tx.in, lease))
		db.wantSwept(10)
		for _, rows := range []int{1, 3, 499, 1200} { // the optimizer's plan depends on the size
			db.insertExpired(rows)
			db.wantSwept(int64(rows))
		}
		must(t, tx.commit())
		db.wantSwept(0)
		db.wantRows("latchkit", 1)
	})
}

func TestSweep_MySQLDeletesABatchInOneStatement(t *testing.T) {
	t.Parallel()
	db := newDatabase(t, "mariadb").withTables()
	db.SetMaxOpenConns(1) // the counters below are those of a session
	db.insertExpired(1200)
	db.wantSwept(1200)

	if deletes := db.queryInt(`SELECT CAST(SUM(variable_value) AS SIGNED) FROM information_schema.session_status
		WHERE variable_name IN ('COM_DELETE', 'COM_DELETE_MULTI')`); deletes != 3 {
		t.Errorf("%d DELETE statements for 3 batches", deletes)
	}
}

func TestSweep_MissingTable(t *testing.T) {
	onEachEngine(t, func(t *testing.T, db *database) {
		db.exec(`DROP TABLE latchkit`)
		if _, err := db.dialect.Sweep(t.Context(), db.DB); err == nil || !strings.Contains(err.Error(), "Dialect.Schema") {
			t.Errorf("got error %v, want one that names Dialect.Schema", err)
		}
	})
}

func TestSweep_BadInput(t *testing.T) {
	t.Parallel()
	db := newDatabase(t, "sqlite")
	_, err := sqllock.Dialect(0).Sweep(t.Context(), db.DB)
	wantError(t, err, core.ErrInvalidOption)
	_, err = sqllock.SQLite.Sweep(t.Context(), nil)
	wantError(t, err, core.ErrInvalidOption)
}
