package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib" // registers the driver pgx

	"github.com/latchkit/latchkit/sqllock"
)

// The order of a ticket is not unique here, so that the audit would see a second delivery.
const ordersSchema = `
	CREATE TABLE IF NOT EXISTS orders (
		id      bigint PRIMARY KEY,
		cents   bigint NOT NULL,
		state   text NOT NULL DEFAULT 'unpaid', -- or paying, paid, canceled
		created timestamptz NOT NULL DEFAULT CURRENT_TIMESTAMP
	);
	CREATE INDEX IF NOT EXISTS orders_unpaid ON orders (created) WHERE state = 'unpaid';
	CREATE TABLE IF NOT EXISTS tickets (code text PRIMARY KEY, order_id bigint NOT NULL REFERENCES orders)`

// maxConnections does not limit the charges in flight, because a charge holds no connection.
const maxConnections = 10

// shop keeps all its state in the database.
type shop struct {
	db       *sql.DB
	dialect  sqllock.Dialect
	provider providerClient
}

func openShop(ctx context.Context, cfg config) (*shop, error) {
	// In production, also set idle_in_transaction_session_timeout on the database role, so that a
	// paused instance cannot block an order for long.
	dialect, driver, source := sqllock.Postgres, "pgx", cfg.PostgresURL
	if source == "" {
		dialect, driver = sqllock.SQLite, "sqlite"
		source = "file:" + cfg.SQLiteFile + "?_txlock=immediate&_pragma=busy_timeout(60000)&_pragma=journal_mode(wal)"
	}

	db, err := sql.Open(driver, source)
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(maxConnections)
	db.SetMaxIdleConns(maxConnections)

	s := &shop{db, dialect, providerClient{url: cfg.ProviderURL, webhookSecret: cfg.WebhookSecret, timeout: chargeTimeout}}
	if err := db.PingContext(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("connect to the database: %w", err), db.Close())
	}
	return s, nil
}

// createTables stands for your migrations, which run once and not in each instance.
func (s *shop) createTables(ctx context.Context) error {
	for _, statement := range []string{s.dialect.Schema(), ordersSchema, attemptsSchema} {
		if _, err := s.db.ExecContext(ctx, statement); err != nil {
			return fmt.Errorf("create the tables: %w", err)
		}
	}
	return nil
}

// forUpdate returns the end of a SELECT that locks its rows. In SQLite, _txlock=immediate has locked
// the whole database already.
func (s *shop) forUpdate() string {
	if s.dialect == sqllock.SQLite {
		return ""
	}
	return " FOR UPDATE"
}

// ago returns the SQL for the database's time minus d.
func (s *shop) ago(d time.Duration) string {
	if s.dialect == sqllock.SQLite {
		return fmt.Sprintf("datetime('now', '-%.0f seconds')", d.Seconds())
	}
	return fmt.Sprintf("now() - interval '%.0f seconds'", d.Seconds())
}

// queryAll reads a whole column, so that the connection is free while the caller works on it.
func queryAll[T int64 | string](ctx context.Context, db *sql.DB, query string) ([]T, error) {
	rows, err := db.QueryContext(ctx, query)
	if err != nil {
		return nil, err
	}
	defer rows.Close()

	var values []T
	for rows.Next() {
		var value T
		if err := rows.Scan(&value); err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	return values, rows.Err()
}
