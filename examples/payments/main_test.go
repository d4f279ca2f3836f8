//go:build unix

package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/examples/internal/demo"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

func TestMain(m *testing.M) {
	demo.Child(runInstance)
	sqltest.Main(m)
}

func TestDemo_EmbeddedRedisAndSQLite(t *testing.T) {
	t.Parallel()
	checkDemo(t, "", "")
}

func TestDemo_RedisAndPostgres(t *testing.T) {
	t.Parallel()
	db, url := newDatabase(t)
	checkDemo(t, redistest.Start(t).Addr(), url)

	if n := count(t, db, `pg_tables WHERE tablename = 'latchkit_locks'`); n != 0 {
		t.Error("the table latchkit_locks was created, although the locks are in Redis")
	}
}

func TestDemo_PostgresAlone(t *testing.T) {
	t.Parallel()
	db, url := newDatabase(t)
	checkDemo(t, "", url)

	if n := count(t, db, `latchkit_locks WHERE result IS NOT NULL`); n != 2 {
		t.Errorf("latchkit_locks has %d stored responses, want those of the 2 retries", n)
	}
}

// checkDemo expects the output that the README shows.
func checkDemo(t *testing.T, redisAddr, postgresURL string) {
	var out bytes.Buffer
	if err := run(t.Context(), &out, config{redisAddr: redisAddr, postgresURL: postgresURL}); err != nil {
		t.Fatal(err)
	}

	readme, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(readme), "```\n"+strings.TrimSpace(out.String())+"\n```") {
		t.Errorf("the output differs from the README's:\n%s", &out)
	}
}

func TestServe_Responses(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t)
	addr, stop := start(t, func(ctx context.Context, out io.Writer) error {
		return run(ctx, out, config{redisAddr: server.Addr(), listenAddr: "127.0.0.1:0"})
	})

	post := func(order, key, body string, want int) string {
		t.Helper()
		status, response, err := postPayment(t.Context(), addr, order, key, body)
		if status != want || err != nil {
			t.Errorf("order %s, key %q, body %s: got %d %s, %v; want %d", order, key, body, status, response, err, want)
		}
		return response
	}
	post("7", "a", `{"cents": 1}`, http.StatusNotFound)
	post("99999999999999999999", "a", `{"cents": 1}`, http.StatusNotFound)
	post("42", "", `{"cents": 1}`, http.StatusBadRequest)
	post("42", "a", `{"cents": -1}`, http.StatusBadRequest)
	first := post("42", "a", `{"cents": 10000}`, http.StatusCreated)
	post("42", "b", `{"cents": 1}`, http.StatusConflict)

	// The database alone refuses another request under the key, and returns the first payment
	// to the retry.
	server.Client().FlushAll(t.Context())
	post("42", "a", `{"cents": 5}`, http.StatusUnprocessableEntity)
	if retry := post("42", "a", `{"cents": 10000}`, http.StatusCreated); retry != first {
		t.Errorf("the retry got %s, want %s", retry, first)
	}

	if err := stop(); err != nil {
		t.Errorf("shutdown: %v", err)
	}
}

// A request outlasts the server's shutdown. Its payment is committed, so its response must be stored.
func TestServe_ShutdownWithOpenRequest(t *testing.T) {
	t.Parallel()
	t.Run("Redis", func(t *testing.T) {
		checkShutdown(t, config{redisAddr: redistest.Start(t).Addr(), sqliteFile: filepath.Join(t.TempDir(), "payments.db")})
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		_, url := newDatabase(t)
		checkShutdown(t, config{postgresURL: url})
	})
}

func checkShutdown(t *testing.T, cfg config) {
	cfg.listenAddr, cfg.shutdownTimeout = "127.0.0.1:0", time.Millisecond
	db := openTestStore(t, cfg)

	committed := make(chan struct{})
	addr, stop := start(t, func(ctx context.Context, out io.Writer) error {
		return serve(ctx, out, cfg, db, func(ctx context.Context, _, _ int64) (payment, error) {
			close(committed)
			<-ctx.Done()
			if cause := context.Cause(ctx); !errors.Is(cause, core.ErrClosed) {
				t.Errorf("the request ended with %v, want ErrClosed", cause)
			}
			return payment{ID: "first"}, nil
		})
	})
	responded := make(chan struct{})
	go func() {
		defer close(responded)
		_, _, _ = postPayment(t.Context(), addr, "42", "a", `{"cents": 1}`)
	}()
	<-committed
	if err := stop(); err == nil || err.Error() != context.DeadlineExceeded.Error() {
		t.Errorf("shutdown: got %v, want only the server's timeout", err)
	}
	<-responded

	cfg.shutdownTimeout = 0
	addr, stop = start(t, func(ctx context.Context, out io.Writer) error {
		return serve(ctx, out, cfg, db, func(context.Context, int64, int64) (payment, error) { return payment{ID: "second"}, nil })
	})
	if _, retry, err := postPayment(t.Context(), addr, "42", "a", `{"cents": 1}`); !strings.Contains(retry, `"first"`) {
		t.Errorf("the retry got %s, %v, want the first payment", retry, err)
	}
	if err := stop(); err != nil {
		t.Errorf("shutdown: %v", err)
	}
}

func TestServe_StartUpCheck(t *testing.T) {
	t.Parallel()
	_, url := newDatabase(t)
	db := openTestStore(t, config{postgresURL: url})

	// The locks' connections cannot write, like those to a replica. A service that starts anyway ends
	// at the deadline.
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	var out bytes.Buffer
	err := serve(ctx, &out, config{listenAddr: "127.0.0.1:0", postgresURL: url + "&default_transaction_read_only=on"}, db, db.pay)
	if !errors.Is(err, core.ErrUnavailable) || out.Len() > 0 {
		t.Errorf("got error %v and the output %q, want ErrUnavailable before it listens", err, &out)
	}
}

func TestServe_SweepsExpiredRecords(t *testing.T) {
	t.Parallel()
	_, url := newDatabase(t)
	cfg := config{listenAddr: "127.0.0.1:0", postgresURL: url}
	db := openTestStore(t, cfg)
	if _, err := db.Exec(`INSERT INTO latchkit (id, expires) VALUES ('old', now() - interval '1 hour')`); err != nil {
		t.Fatal(err)
	}

	_, stop := start(t, func(ctx context.Context, out io.Writer) error { return run(ctx, out, cfg) })
	testwait.Until(t, "the expired record is deleted", func() bool { return count(t, db.DB, "latchkit") == 0 })
	if err := stop(); err != nil {
		t.Errorf("shutdown: %v", err)
	}
}

// newDatabase creates an empty PostgreSQL database.
func newDatabase(t *testing.T) (db *sql.DB, url string) {
	t.Helper()
	sqltest.Require(t, "postgres")
	server, err := sqltest.SharedPostgres()
	if err != nil {
		t.Fatal(err)
	}
	open := func(name string) (*sql.DB, string) {
		url := "postgres://postgres@/" + name + "?port=5432&host=" + filepath.Dir(server.Socket())
		db, err := sql.Open("pgx", url)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { db.Close() })
		return db, url
	}

	name := "shop_" + strings.ToLower(rand.Text())
	admin, _ := open("postgres")
	if _, err := admin.Exec("CREATE DATABASE " + name); err != nil {
		t.Fatal(err)
	}
	return open(name)
}

func openTestStore(t *testing.T, cfg config) *store {
	t.Helper()
	db, err := openStore(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { db.Close() })
	return db
}

func count(t *testing.T, db *sql.DB, from string) (n int) {
	t.Helper()
	if err := db.QueryRow("SELECT count(*) FROM " + from).Scan(&n); err != nil {
		t.Fatal(err)
	}
	return n
}

// start runs a service until stop is called, which returns the service's error.
func start(t *testing.T, service func(context.Context, io.Writer) error) (addr string, stop func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	printed, out := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		ended <- service(ctx, out)
		out.Close()
	}()
	stop = func() error {
		cancel()
		return <-ended
	}

	if _, err := fmt.Fscanf(printed, "Listening on %s\n", &addr); err != nil {
		t.Fatalf("reading the service's address: %v; it ended with %v", err, stop())
	}
	return addr, stop
}
