//go:build unix

package main

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/examples/checkout/standin"
	"github.com/latchkit/latchkit/examples/internal/demo"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

func TestMain(m *testing.M) {
	demo.Child(runInstance)
	sqltest.Main(m)
}

func TestDemo_EmbeddedRedisAndSQLite(t *testing.T) { checkDemo(t, "", "") }

func TestDemo_PostgresAlone(t *testing.T) { checkDemo(t, "", sharedPostgresURL(t)) }

// The demonstration can run again, and leaves the database as it was.
func TestDemo_RedisAndPostgres(t *testing.T) {
	addr, url := redistest.Start(t).Addr(), sharedPostgresURL(t)
	checkDemo(t, addr, url)
	checkDemo(t, addr, url)

	db, err := sql.Open("pgx", url)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if tables, err := queryAll[string](t.Context(), db, `SELECT relname FROM pg_stat_user_tables`); len(tables) > 0 || err != nil {
		t.Errorf("the database has the tables %v, %v; want none", tables, err)
	}
}

// checkDemo expects the output that the README shows.
func checkDemo(t *testing.T, redisAddr, postgresURL string) {
	readme, err := os.ReadFile("README.md")
	if err != nil {
		t.Fatal(err)
	}

	redistest.RetryIfStarved(t, func(t testing.TB) {
		var out bytes.Buffer
		if err := run(t.Context(), &out, redisAddr, postgresURL, ""); err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(readme), "```\n"+out.String()+"```") {
			t.Errorf("the output differs from the README's:\n%s", &out)
		}
	})
}

func TestRun_WrongRedisAddress(t *testing.T) {
	addr := fmt.Sprint("127.0.0.1:", redistest.Port(t))
	if err := run(t.Context(), io.Discard, addr, "", ""); err == nil || !strings.Contains(err.Error(), "connect to Redis") {
		t.Errorf("got %v, want an error that names Redis", err)
	}
}

func TestRun_Serve(t *testing.T) { redistest.RetryIfStarved(t, testServe) }

func testServe(t testing.TB) {
	addr := redistest.Start(t).Addr()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	printed, out := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		defer out.Close()
		ended <- run(ctx, out, addr, "", "127.0.0.1:0")
	}()

	var url string
	if _, err := fmt.Fscanf(printed, "Listening on %s\n", &url); err != nil {
		t.Fatalf("reading the address: %v; the service ended with %v", err, <-ended)
	}
	if got, err := payClick(1, standin.CardGood).send(ctx, url); got.status != http.StatusCreated {
		t.Errorf("the README's request got %d %s, %v; want 201", got.status, got.body, err)
	}
	stop()
	if err := <-ended; err != nil {
		t.Errorf("shutdown: %v", err)
	}
}

func TestServe_RunsTheJobs(t *testing.T) {
	withFixture(t, sharedPostgresURL(t), payHandler, testServeRunsTheJobs)
}

func testServeRunsTheJobs(f *fixture) {
	defer f.auditSettledOrders()
	f.newOrder()
	f.want("the payment", payClick(f.newOrder(), standin.CardLostReply), http.StatusInternalServerError)
	f.age(orderLifetime + time.Minute)
	f.exec(`INSERT INTO latchkit (id, expires) VALUES ('old', now() - interval '1 hour')`)

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	f.must(err)
	ctx, stop := context.WithCancel(f.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- f.shop.serve(ctx, listener, f.engines[0]) }()

	testwait.Until(f, "one order has expired, the other is paid, and the old record is deleted", func() bool {
		got, err := queryAll[string](ctx, f.shop.db, `SELECT state FROM orders UNION ALL SELECT 'record' FROM latchkit WHERE id = 'old' ORDER BY 1`)
		f.must(err)
		return slices.Equal(got, []string{"canceled", "paid"})
	})
	stop()
	f.must(<-ended)
}
