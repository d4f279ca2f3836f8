package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/sqllock"
)

func init() {
	extensions = append(extensions, func(p *peer) {
		db := &database{peer: p}
		p.handle("sql-open", db.open)
		p.handle("sql-fence", db.fence)
		p.handle("sql-sweep", db.sweep)

		lock := httplock.By(httplock.Header("Idempotency-Key"), httplock.WithLocker(p.locks), httplock.WithReplay(keep))
		p.mux.Handle("POST /sql/pay", lock(http.HandlerFunc(db.pay)))
	})
}

// A database is the peer's connection to a SQL database. A test calls open first.
type database struct {
	*peer
	db      *sql.DB
	dialect sqllock.Dialect
}

// open connects to the data source in Value with the driver in Mode, and applies the schema.
func (d *database) open(ctx context.Context, req request) (_ response, err error) {
	d.dialect = map[string]sqllock.Dialect{"pgx": sqllock.Postgres, "sqlite": sqllock.SQLite}[req.Mode]
	if d.db, err = sql.Open(req.Mode, req.Value); err != nil {
		return response{}, err
	}

	_, err = d.db.ExecContext(ctx, d.dialect.Schema())
	return response{}, err
}

// commit runs work in a transaction.
func (d *database) commit(ctx context.Context, work func(sqllock.Tx) error) error {
	tx, err := d.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	if err := work(d.dialect.Tx(tx)); err != nil {
		return err // sqllock has rolled back
	}
	return tx.Commit()
}

type payment struct {
	By    string
	Cents int64
}

// pay commits the request's submission once. The response names the peer that did the work.
func (d *database) pay(w http.ResponseWriter, r *http.Request) {
	ctx := r.Context()
	var paid payment
	err := d.commit(ctx, func(tx sqllock.Tx) (err error) {
		paid, err = sqllock.Once(ctx, tx, sqllock.SubmissionOf(ctx), func() (payment, error) {
			return payment{By: d.name, Cents: 1<<62 + 1}, nil
		})
		return err
	})

	switch {
	case errors.Is(err, sqllock.ErrMismatch):
		http.Error(w, err.Error(), http.StatusUnprocessableEntity)
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	default:
		fmt.Fprint(w, paid.By, " ", paid.Cents)
	}
}

func (d *database) fence(ctx context.Context, req request) (response, error) {
	return response{}, d.commit(ctx, func(tx sqllock.Tx) error { return sqllock.Fence(ctx, tx, d.lease(req.Lease)) })
}

// sweep returns the number of deleted rows.
func (d *database) sweep(ctx context.Context, _ request) (response, error) {
	deleted, err := d.dialect.Sweep(ctx, d.db)
	return response{Value: strconv.FormatInt(deleted, 10)}, err
}
