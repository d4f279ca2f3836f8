package sqllock_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/sqllock"
)

// As in the examples of database/sql, these stand for what the application has set up. The program
// examples/payments is a complete service.
var (
	ctx   context.Context
	db    *sql.DB
	locks *core.Locks
)

// A consumer credits an account once, however often the queue delivers the message.
func ExampleOnce() {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		log.Fatal(err)
	}
	defer tx.Rollback()

	// The producer has put this ID into the message. The broker's own changes if it is sent again.
	message := sqllock.Submission{Key: "credit:payment-1001", Keep: 14 * 24 * time.Hour}
	balance, err := sqllock.Once(ctx, sqllock.Postgres.Tx(tx), message, func() (balance int64, err error) {
		err = tx.QueryRowContext(ctx, `UPDATE accounts SET balance = balance + 500 WHERE id = 7 RETURNING balance`).Scan(&balance)
		return balance, err
	})
	if err == nil {
		err = tx.Commit()
	}
	fmt.Println(balance, err)
}

func ExampleFence() {
	err := core.Do(ctx, locks, "sku:lamp", func(ctx context.Context) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()

		// Fence comes before the first read.
		lease, _ := core.FromContext(ctx)
		if err := sqllock.Fence(ctx, sqllock.Postgres.Tx(tx), lease); err != nil {
			return err
		}

		var pieces int
		if err := tx.QueryRowContext(ctx, `SELECT pieces FROM stock WHERE sku = 'lamp'`).Scan(&pieces); err != nil {
			return err
		}
		if pieces == 0 {
			return errors.New("sold out")
		}
		if _, err := tx.ExecContext(ctx, `UPDATE stock SET pieces = $1 WHERE sku = 'lamp'`, pieces-1); err != nil {
			return err
		}
		return tx.Commit()
	})
	fmt.Println(err)
}

// With a fallback, the lamp is still sold while Redis is down, and never more often than it is in stock.
func ExampleFenceAllowDegraded() {
	err := core.Do(ctx, locks, "sku:lamp", func(ctx context.Context) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()

		// During an outage this waits for the transactions of other processes, so the check follows it.
		lease, _ := core.FromContext(ctx)
		if err := sqllock.FenceAllowDegraded(ctx, sqllock.Postgres.Tx(tx), lease); err != nil {
			return err
		}

		var pieces int
		if err := tx.QueryRowContext(ctx, `SELECT pieces FROM stock WHERE sku = 'lamp'`).Scan(&pieces); err != nil {
			return err
		}
		if pieces == 0 {
			return errors.New("sold out")
		}
		if _, err := tx.ExecContext(ctx, `UPDATE stock SET pieces = $1 WHERE sku = 'lamp'`, pieces-1); err != nil {
			return err
		}
		return tx.Commit()
	})
	fmt.Println(err)
}

// pgxTx stands for pgx.Tx, because this module does not depend on pgx.
type pgxTx interface {
	Exec(ctx context.Context, query string, args ...any) (interface{ RowsAffected() int64 }, error)
	QueryRow(ctx context.Context, query string, args ...any) interface{ Scan(dest ...any) error }
	Rollback(ctx context.Context) error
}

func ExamplePgx() {
	var tx pgxTx // as pgx.BeginFunc passes it

	s := sqllock.Submission{Key: "invoice:2026-12", Keep: 90 * 24 * time.Hour}
	number, err := sqllock.Once(ctx, sqllock.Pgx(tx), s, func() (number int64, err error) {
		err = tx.QueryRow(ctx, `INSERT INTO invoices (month) VALUES ('2026-12') RETURNING number`).Scan(&number)
		return number, err
	})
	fmt.Println(number, err)
}

func ExampleSubmissionOf() {
	locks, err := core.New(core.Local())
	if err != nil {
		log.Fatal(err)
	}
	defer locks.Close(context.Background())

	user := httplock.Named("user", func(*http.Request) (string, error) { return "ada", nil }) // stands for the authenticated user
	key := httplock.Join(user, httplock.Header("Idempotency-Key"))
	replay := httplock.By(key, httplock.WithReplay(24*time.Hour), httplock.WithLocker(locks))
	handler := replay(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		s := sqllock.SubmissionOf(r.Context())
		fmt.Println(s.Key, s.Keep)
	}))

	r := httptest.NewRequest(http.MethodPost, "/orders", nil)
	r.Header.Set("Idempotency-Key", "8e03978e")
	handler.ServeHTTP(httptest.NewRecorder(), r)
	// Output: user\:ada:Idempotency-Key\:8e03978e 24h0m0s
}

// A unit test calls a handler without its middleware.
func ExampleWithSubmission() {
	pay := func(_ http.ResponseWriter, r *http.Request) {
		fmt.Println(sqllock.SubmissionOf(r.Context()).Key) // as it would pass it to Once
	}

	ctx := sqllock.WithSubmission(context.Background(), sqllock.Submission{Key: "first click", Keep: time.Hour})
	pay(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPost, "/orders/42/pay", nil))
	// Output: first click
}

// transact stands for a helper that commits if fn returns nil, and otherwise rolls back.
var transact func(ctx context.Context, fn func(*sql.Tx) error) error

// A submission creates one order. Paying an existing order also needs Fence, and a check that the
// order is unpaid.
func ExampleManaged() {
	err := transact(ctx, func(tx *sql.Tx) error {
		in := sqllock.Managed(sqllock.Postgres.Tx(tx))
		_, err := sqllock.Once(ctx, in, sqllock.SubmissionOf(ctx), func() (id int64, err error) {
			err = tx.QueryRowContext(ctx, `INSERT INTO orders (cents) VALUES (500) RETURNING id`).Scan(&id)
			return id, err
		})
		return err // transact rolls back
	})
	fmt.Println(err)
}

func ExampleDialect_Schema() {
	if _, err := db.ExecContext(ctx, sqllock.Postgres.Schema()); err != nil {
		log.Fatal(err)
	}
}

func ExampleDialect_Sweep() {
	for range time.Tick(10 * time.Minute) {
		if _, err := sqllock.Postgres.Sweep(ctx, db); err != nil {
			log.Print(err)
		}
	}
}
