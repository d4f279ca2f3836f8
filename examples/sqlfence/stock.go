package main

import (
	"context"
	"database/sql"
	"errors"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/sqllock"
)

// openStock returns an in-memory database with one lamp in stock.
func openStock(ctx context.Context) (*sql.DB, error) {
	db, err := sql.Open("sqlite", ":memory:")
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(1) // each connection to :memory: is a database of its own

	_, err = db.ExecContext(ctx, sqllock.SQLite.Schema()+`;
		CREATE TABLE stock (pieces INTEGER NOT NULL, fence INTEGER NOT NULL);
		INSERT INTO stock VALUES (1, 1)`)
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

// stock is a way to read and write the number of lamps on behalf of a lock's holder.
type stock interface {
	read(ctx context.Context, lease *core.Lease) (pieces int, err error)
	write(ctx context.Context, lease *core.Lease, pieces int) error
}

// checkedAtWrite is the common mistake: the token is compared only by the UPDATE.
type checkedAtWrite struct{ db *sql.DB }

func (s checkedAtWrite) read(ctx context.Context, _ *core.Lease) (pieces int, err error) {
	err = s.db.QueryRowContext(ctx, `SELECT pieces FROM stock`).Scan(&pieces)
	return pieces, err
}

func (s checkedAtWrite) write(ctx context.Context, lease *core.Lease, pieces int) error {
	result, err := s.db.ExecContext(ctx, `UPDATE stock SET pieces = ?1, fence = ?2 WHERE fence <= ?2`, pieces, lease.Fence())
	if err != nil {
		return err
	}
	if n, err := result.RowsAffected(); err != nil || n == 0 {
		return errors.Join(core.ErrLost, err)
	}
	return nil
}

// recordedBeforeRead begins every transaction with sqllock.Fence. Reading and writing are two
// transactions here, so that the holders can interleave. In one transaction, B would wait for A's
// commit and then read the new stock.
type recordedBeforeRead struct{ db *sql.DB }

func (s recordedBeforeRead) read(ctx context.Context, lease *core.Lease) (pieces int, err error) {
	err = s.inFencedTx(ctx, lease, func(tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, `SELECT pieces FROM stock`).Scan(&pieces)
	})
	return pieces, err
}

func (s recordedBeforeRead) write(ctx context.Context, lease *core.Lease, pieces int) error {
	return s.inFencedTx(ctx, lease, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, `UPDATE stock SET pieces = ?`, pieces)
		return err
	})
}

func (s recordedBeforeRead) inFencedTx(ctx context.Context, lease *core.Lease, work func(*sql.Tx) error) error {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()

	if err := sqllock.Fence(ctx, sqllock.SQLite.Tx(tx), lease); err != nil {
		return err
	}
	if err := work(tx); err != nil {
		return err
	}
	return tx.Commit()
}
