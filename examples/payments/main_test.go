//go:build unix

package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/examples/internal/demo"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
)

func TestMain(m *testing.M) {
	demo.Child(runInstance)
	leakcheck.Main(m)
}

func TestDemo_EmbeddedRedisAndSQLite(t *testing.T) {
	t.Parallel()
	checkDemo(t, "", "")
}

func TestDemo_RedisAndPostgres(t *testing.T) {
	t.Parallel()
	sqltest.Require(t, "postgres")
	postgres, err := sqltest.StartPostgres(sqltest.PostgresOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer postgres.Stop()

	checkDemo(t, redistest.Start(t).Addr(), "postgres://postgres@/postgres?port=5432&host="+filepath.Dir(postgres.Socket()))
}

// checkDemo expects the output that the README shows.
func checkDemo(t *testing.T, redisAddr, postgresURL string) {
	var out bytes.Buffer
	err := demo.Run(t.Context(), &out, redisAddr, func(ctx context.Context, out io.Writer, redisAddr string) error {
		return run(ctx, out, config{redisAddr: redisAddr, postgresURL: postgresURL})
	})
	if err != nil {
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
	ctx, stop := context.WithCancel(t.Context())
	defer stop()

	printed, out := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		ended <- run(ctx, out, config{redisAddr: server.Addr(), listenAddr: "127.0.0.1:0"})
		out.Close()
	}()
	var addr string
	if _, err := fmt.Fscanf(printed, "Listening on %s\n", &addr); err != nil {
		t.Fatal(err, <-ended)
	}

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

	stop()
	if err := <-ended; err != nil {
		t.Errorf("shutdown: %v", err)
	}
}
