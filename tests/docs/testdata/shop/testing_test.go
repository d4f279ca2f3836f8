package shop

import (
	"context"
	"database/sql"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"
	_ "modernc.org/sqlite"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/sqllock"
)

var openDatabase = sync.OnceValues(func() (*sql.DB, error) {
	db, err := sql.Open("sqlite", ":memory:")
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(1) // each connection to :memory: is a database of its own
	_, err = db.Exec(sqllock.SQLite.Schema())
	return db, err
})

var receipts int64

// payOnce is the function of docs/payments.md, on SQLite and with a counter for its payments.
func payOnce(ctx context.Context, _ string) (int64, error) {
	db, err := openDatabase()
	if err != nil {
		return 0, err
	}
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return 0, err
	}
	defer tx.Rollback()

	in := sqllock.SQLite.Tx(tx)
	receipt, err := sqllock.Once(ctx, in, sqllock.SubmissionOf(ctx), func() (int64, error) {
		lease, _ := core.FromContext(ctx)
		receipts++
		return receipts, sqllock.Fence(ctx, in, lease)
	})
	if err != nil {
		return 0, err
	}
	return receipt, tx.Commit()
}

// startMiniredis starts the pods on a miniredis whose clock does not run.
func startMiniredis(t *testing.T) *miniredis.Miniredis {
	server := miniredis.RunT(t)
	rdb := redis.NewClient(&redis.Options{Addr: server.Addr()})
	t.Cleanup(func() { _ = rdb.Close() })
	startPods(t, core.Redis(rdb))
	return server
}

func TestMiniredis_Replay(t *testing.T) {
	startMiniredis(t)
	first, retry := postPayment(newRouter(locks[0])), postPayment(newRouter(locks[1]))
	wantEqual(t, "status", retry.Code, http.StatusCreated)
	wantEqual(t, "body", retry.Body.String(), first.Body.String())
}

func TestMiniredis_FastForward(t *testing.T) {
	server := startMiniredis(t)
	lease, err := locks.Acquire(t.Context(), "order:42")
	wantError(t, err, nil)
	defer lease.Release(t.Context())

	server.FastForward(time.Minute)
	_, err = locks.Acquire(t.Context(), "order:42")
	wantError(t, err, core.ErrNotAcquired)
	hold(t, "order:42")()

	locktest.Lose(t, locks[0], "order:42")
	wantError(t, context.Cause(lease.Context()), core.ErrLost)
	wantError(t, core.Do(t.Context(), locks, "order:42", func(context.Context) error { return nil }), nil)
}
