package shop

import (
	"database/sql"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/jackc/pgx/v5/pgxpool"
	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/pglock"
)

// db is the database that payments.md uses without declaring it.
var db *sql.DB

//docs:block docs/payments.md func payOrder(

//docs:block docs/payments.md func credit(

func openTestDatabase(t *testing.T) *sql.DB {
	db, _ := startPaymentsDatabase(t)
	return db
}

// startPaymentsDatabase starts a PostgreSQL with the tables that the pages use.
func startPaymentsDatabase(t *testing.T) (db *sql.DB, url string) {
	sqltest.Require(t, "postgres")
	server, err := sqltest.StartPostgres(sqltest.PostgresOptions{})
	wantError(t, err, nil)
	t.Cleanup(server.Stop)

	url = "postgres://postgres@/postgres?port=5432&host=" + filepath.Dir(server.Socket())
	db, err = sql.Open("pgx", url)
	wantError(t, err, nil)
	t.Cleanup(func() { _ = db.Close() })

	ctx := t.Context()
	{
		//docs:block docs/payments.md sqllock.Postgres.Schema()
		wantError(t, err, nil)
	}
	_, err = db.ExecContext(ctx, `
		CREATE TABLE orders (id bigint PRIMARY KEY);
		CREATE TABLE payments (id bigserial PRIMARY KEY, order_id bigint NOT NULL);
		CREATE TABLE accounts (id bigint PRIMARY KEY, cents bigint NOT NULL);
		INSERT INTO orders VALUES (42), (43);
		INSERT INTO accounts VALUES (7, 0)`)
	wantError(t, err, nil)
	return db, url
}

// startPodsOnPostgres is like startPodsOnRedis, and also sets db.
func startPodsOnPostgres(t *testing.T) {
	t.Helper()
	var url string
	db, url = startPaymentsDatabase(t)
	_, err := db.ExecContext(t.Context(), pglock.Schema())
	wantError(t, err, nil)
	startPods(t, pglock.Backend("pgx", url))
}

func queryNumber(t *testing.T, query string) (n int64) {
	t.Helper()
	wantError(t, db.QueryRowContext(t.Context(), query).Scan(&n), nil)
	return n
}

// The subtests share one server, because it is slow to start.
func TestPayments(t *testing.T) {
	var url string
	db, url = startPaymentsDatabase(t)

	t.Run("Route", testPaymentsRoute)
	t.Run("Consumer", func(t *testing.T) { testPaymentsConsumer(t, url) })
	t.Run("Fence", testPaymentsFence)
}

func testPaymentsRoute(t *testing.T) {
	rdb := redistest.Start(t).Client()
	startPods(t, core.Redis(rdb))
	s := newStorefront(t)
	s.respond = payOrder
	r, user, pay := s.r.Use(s.auth), sessionUser, gin.HandlerFunc(s.handle)
	//docs:block docs/payments.md r.POST(

	s.want("an unknown order", keyedPost("/orders/7/pay", "unknown"), http.StatusNotFound, 1)
	s.want("not a number", keyedPost("/orders/new/pay", "new"), http.StatusBadRequest, 0)
	s.want("a key without a user", shopRequest{path: "/orders/42/pay", key: "a"}, http.StatusBadRequest, 0)
	s.want("a form without a key", shopRequest{path: "/orders/43/pay", user: "7", body: "card=1"}, http.StatusCreated, 1)

	click := keyedPost("/orders/42/pay", "a")
	receipt := s.want("a payment", click, http.StatusCreated, 1).Body.String()
	s.want("a second click", keyedPost("/orders/042/pay", "b"), http.StatusConflict, 1)

	// The response is stored in the background if Redis is slow, so let that finish.
	wantError(t, locks[0].Close(t.Context()), nil)
	startPods(t, core.Redis(rdb))
	wantEqual(t, "the replay", s.want("a retry", click, http.StatusCreated, 0).Body.String(), receipt)

	wantError(t, rdb.FlushAll(t.Context()).Err(), nil)
	s.want("another request under the key", click.withBody("card=2"), http.StatusUnprocessableEntity, 1)
	wantEqual(t, "the record", s.want("a retry after data loss", click, http.StatusCreated, 1).Body.String(), receipt)
	wantEqual(t, "payments", queryNumber(t, `SELECT count(*) FROM payments`), 2)
}

func testPaymentsConsumer(t *testing.T, url string) {
	pool, err := pgxpool.New(t.Context(), url)
	wantError(t, err, nil)
	defer pool.Close()

	wantEqual(t, "a message without an id is refused", credit(t.Context(), pool, "", 7, 100) != nil, true)
	wantEqual(t, "an unknown account is refused", credit(t.Context(), pool, "m1", 8, 100) != nil, true)

	const deliveries = 3
	results := make(chan error, deliveries)
	for range deliveries {
		go func() { results <- credit(t.Context(), pool, "m1", 7, 100) }()
	}
	for range deliveries {
		wantError(t, <-results, nil)
	}
	wantError(t, credit(t.Context(), pool, "m1", 7, 100), nil)
	wantEqual(t, "cents", queryNumber(t, `SELECT cents FROM accounts`), 100)
}

// The first holder does not know that the key is gone, so only the database can refuse it.
func testPaymentsFence(t *testing.T) {
	write := func(lease *core.Lease) error {
		//docs:block docs/fencing.md db.BeginTx(
		return nil
	}
	rdb := redistest.Start(t).Client()
	startPods(t, core.Redis(rdb))

	stale, err := locks[0].Acquire(t.Context(), "sku:4711", core.WithTTL(time.Hour))
	wantError(t, err, nil)
	defer stale.Release(t.Context())
	wantError(t, write(stale), nil)

	wantError(t, rdb.FlushAll(t.Context()).Err(), nil)
	next, err := locks[1].Acquire(t.Context(), "sku:4711")
	wantError(t, err, nil)
	defer next.Release(t.Context())
	wantError(t, write(next), nil)
	wantError(t, write(stale), core.ErrLost)
}
