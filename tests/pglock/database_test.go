//go:build unix

package pglock_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
	"github.com/latchkit/latchkit/pglock"
)

// client is a driver of database/sql.
type client struct {
	name, driver string
	forPgBouncer string // the setting with which it prepares no statements
}

var clients = []client{
	{"pgx", "pgx", "default_query_exec_mode=exec"},
	{"pq", "postgres", "binary_parameters=yes"},
}

// database is the table of one test. The embedded pool stands for that of the service.
type database struct {
	*sql.DB
	t        testing.TB
	client   client
	name     string // of its schema, and the application_name of its backends
	socket   string
	settings string
}

// onEachDriver runs test in parallel with each driver, on the shared PostgreSQL.
func onEachDriver(t *testing.T, test func(t *testing.T, db *database)) {
	t.Parallel()
	runOnServers(t, test, "postgres")
}

// onEachPath is like onEachDriver, and also runs test through PgBouncer.
func onEachPath(t *testing.T, test func(t *testing.T, db *database)) {
	t.Parallel()
	runOnServers(t, test, "postgres", "pgbouncer")
}

func runOnServers(t *testing.T, test func(t *testing.T, db *database), servers ...string) {
	for _, server := range servers {
		for _, c := range clients {
			t.Run(server+"/"+c.name, func(t *testing.T) {
				sqltest.Require(t, server)
				t.Parallel()

				postgres, err := sqltest.SharedPostgres()
				must(t, err)
				if server == "pgbouncer" {
					test(t, newPooledDatabase(t, postgres, c))
				} else {
					test(t, newDatabase(t, postgres, c))
				}
			})
		}
	}
}

// retryIfStarved adapts a test for onEachDriver, so that it is repeated on a new table if it has failed
// for lack of CPU.
func retryIfStarved(test func(t testing.TB, db *database)) func(*testing.T, *database) {
	return func(t *testing.T, db *database) {
		postgres, err := sqltest.SharedPostgres()
		must(t, err)
		redistest.RetryIfStarved(t, func(t testing.TB) { test(t, newDatabase(t, postgres, db.client)) })
	}
}

func startDistant() (*sqltest.Distant, error) {
	return sqltest.StartDistantPostgres(sqltest.DistantOptions{RoundTrip: 4 * time.Millisecond, Commit: 20 * time.Millisecond})
}

var distantPostgres = sqltest.Share(startDistant)

// onDistant is like onEachDriver, on a shared server that is milliseconds away and slow to commit.
func onDistant(t *testing.T, test func(t *testing.T, db *database)) {
	t.Parallel()
	runOnDistant(t, distantPostgres, test)
}

func runOnDistant(t *testing.T, shared func() (*sqltest.Distant, error), test func(t *testing.T, db *database)) {
	for _, c := range clients {
		t.Run(c.name, func(t *testing.T) {
			sqltest.Require(t, "postgres")
			t.Parallel()
			server, err := shared()
			must(t, err)
			test(t, newDatabase(t, server.Primary, c).at(server.Socket()))
		})
	}
}

// startPostgres starts a server that the test may stop.
func startPostgres(t *testing.T) *sqltest.Server {
	t.Helper()
	sqltest.Require(t, "postgres")
	server, err := sqltest.StartPostgres(sqltest.PostgresOptions{})
	must(t, err)
	t.Cleanup(server.Stop)
	return server
}

var databaseCount atomic.Int64

// newDatabase creates the table in a new schema.
func newDatabase(t testing.TB, server *sqltest.Server, c client) *database {
	t.Helper()
	name := fmt.Sprint("test", databaseCount.Add(1))
	db := (&database{t: t, client: c, name: name, settings: "dbname=postgres search_path=" + name}).at(server.Socket())
	db.exec("CREATE SCHEMA " + name)
	db.exec(pglock.Schema())
	return db
}

// newPooledDatabase creates the table in a new database, because PgBouncer drops the search path.
func newPooledDatabase(t *testing.T, postgres *sqltest.Server, c client) *database {
	t.Helper()
	pgbouncer, err := sqltest.SharedPgBouncer()
	must(t, err)

	direct := newDatabase(t, postgres, c)
	direct.exec("CREATE DATABASE " + direct.name)
	t.Cleanup(func() { direct.exec("DROP DATABASE " + direct.name + " WITH (FORCE)") }) // frees PgBouncer's connections

	db := (&database{t: t, client: c, name: direct.name, settings: "dbname=" + direct.name + " " + c.forPgBouncer}).at(pgbouncer.Socket())
	db.exec(pglock.Schema())
	return db
}

// at returns the same database behind another socket.
func (db *database) at(socket string) *database {
	other := *db
	other.socket = socket
	other.DB = other.open()
	return &other
}

// with returns the same database with more settings in its connection string.
func (db *database) with(settings string) *database {
	other := *db
	other.settings += " " + settings
	other.DB = other.open()
	return &other
}

func (db *database) dsn() string {
	return "user=postgres port=5432 sslmode=disable host=" + filepath.Dir(db.socket) + " " + db.settings
}

func (db *database) open() *sql.DB {
	pool, err := sql.Open(db.client.driver, db.dsn())
	must(db.t, err)
	db.t.Cleanup(func() { pool.Close() })
	return pool
}

// backend returns a new backend, which stands for one process.
func (db *database) backend() core.Backend {
	backend := pglock.Backend(db.client.driver, db.dsn()+" application_name="+db.name)
	db.t.Cleanup(func() { backend.Close() })
	return backend
}

func (db *database) engine(opts ...core.Option) *core.Locks {
	return newEngine(db.t, db.backend(), opts...)
}

// newEngine returns an engine that frees what the test has left at its end. Its leases outlast the
// test unless opts say otherwise.
func newEngine(t testing.TB, backend core.Backend, opts ...core.Option) *core.Locks {
	t.Helper()
	defaults := []core.Option{core.WithTTL(time.Hour), core.WithLogger(slog.New(slog.DiscardHandler))}
	locks, err := core.New(backend, append(defaults, opts...)...)
	must(t, err)
	t.Cleanup(func() { locks.Close(t.Context()) }) // that context has ended, so Close does not wait
	return locks
}

func (db *database) exec(query string, args ...any) {
	db.t.Helper()
	_, err := db.Exec(query, args...)
	must(db.t, err)
}

func (db *database) queryInt(query string, args ...any) (n int64) {
	db.t.Helper()
	must(db.t, db.QueryRow(query, args...).Scan(&n))
	return n
}

func (db *database) queryText(query string, args ...any) (text string) {
	db.t.Helper()
	must(db.t, db.QueryRow(query, args...).Scan(&text))
	return text
}

// begin starts a transaction that runs query, and is rolled back at the end of the test.
func (db *database) begin(query string) *sql.Tx {
	db.t.Helper()
	tx, err := db.Begin()
	must(db.t, err)
	db.t.Cleanup(func() { tx.Rollback() })
	_, err = tx.Exec(query)
	must(db.t, err)
	return tx
}

// connections counts the connections of the test's backends that match a condition.
func (db *database) connections(condition string) int64 {
	db.t.Helper()
	return db.queryInt(`SELECT count(*) FROM pg_stat_activity WHERE application_name = $1 AND `+condition, db.name)
}

// awaitBlocked waits until n statements of the test's backends wait for a lock.
func (db *database) awaitBlocked(n int64) {
	db.t.Helper()
	testwait.Until(db.t, "blocked statements", func() bool { return db.connections("wait_event_type = 'Lock'") == n })
}

// newHold returns the hold of a new owner, for tests that call a backend directly.
func newHold(key string) driver.Hold {
	return driver.Hold{Key: driver.Key{Name: key}, Owner: driver.NewOwner(), TTL: time.Hour, Since: time.Now()}
}

func acquire(t testing.TB, locks *core.Locks, key string, opts ...core.Option) *core.Lease {
	t.Helper()
	lease, err := locks.Acquire(t.Context(), key, opts...)
	must(t, err)
	return lease
}

func refusal(t *testing.T, locks *core.Locks, key string, opts ...core.Option) *core.NotAcquiredError {
	t.Helper()
	_, err := locks.Acquire(context.Background(), key, opts...)
	var busy *core.NotAcquiredError
	if !errors.As(err, &busy) {
		t.Fatalf("acquire %q: got error %v, want a refusal", key, err)
	}
	return busy
}

// wantResult checks that key is completed with result.
func wantResult(t *testing.T, locks *core.Locks, key, result string) {
	t.Helper()
	if busy := refusal(t, locks, key, core.WithWait(time.Minute)); !busy.Completed || string(busy.Result) != result {
		t.Fatalf("%q: completed is %v and the result is %q, want %q", key, busy.Completed, busy.Result, result)
	}
}
