package shop

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/pglock"
)

//docs:block docs/postgres.md func newLocksBesidePool(

//docs:block docs/postgres.md func newLocksWithCredentials(

// queryLog is a tracer of pgx. Like any, it is given each statement with its arguments.
type queryLog struct {
	mu         sync.Mutex
	statements []string
}

func (l *queryLog) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.statements = append(l.statements, data.SQL)
	return ctx
}

func (*queryLog) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func (l *queryLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.statements, "\n")
}

// The pool's tracer sees no statement of the locks, and goes on seeing those of the pool.
func TestPostgres_LocksDropThePoolsTracer(t *testing.T) {
	database, url := startPaymentsDatabase(t)
	_, err := database.ExecContext(t.Context(), pglock.Schema())
	wantError(t, err, nil)

	for name, open := range map[string]func(*pgxpool.Pool) (*core.Locks, error){
		"pool": newLocksBesidePool,
		"credentials": func(pool *pgxpool.Pool) (*core.Locks, error) {
			config := *pool.Config().ConnConfig
			return newLocksWithCredentials(config, func(context.Context) (string, string, error) { return config.User, "", nil })
		},
	} {
		t.Run(name, func(t *testing.T) {
			config, err := pgxpool.ParseConfig(url)
			wantError(t, err, nil)
			traced := new(queryLog)
			config.ConnConfig.Tracer = traced
			pool, err := pgxpool.NewWithConfig(t.Context(), config)
			wantError(t, err, nil)
			defer pool.Close()

			engine, err := open(pool)
			wantError(t, err, nil)
			_, err = core.Once(t.Context(), engine, name, time.Hour, func(context.Context) (string, error) { return "receipt", nil })
			wantError(t, err, nil)
			wantError(t, engine.Close(t.Context()), nil)

			_, err = pool.Exec(t.Context(), "SELECT 42")
			wantError(t, err, nil)
			wantEqual(t, "the traced statements", traced.String(), "SELECT 42")
		})
	}
}
