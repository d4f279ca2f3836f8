//go:build unix

// Package pglock_test tests package pglock on a real PostgreSQL, with pgx and with lib/pq.
//
// LATCHKIT_DATABASES names the servers: "postgres" runs every test, and "pgbouncer" runs those of
// the features through PgBouncer.
package pglock_test

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
	"github.com/latchkit/latchkit/internal/testutil/sqltest"
)

// These servers are started on first use, and shared by the tests that do not stop them.
var (
	sharedPostgres  = startOnce(func() (*sqltest.Server, error) { return sqltest.StartPostgres(sqltest.PostgresOptions{}) })
	sharedPgBouncer = startOnce(func() (*sqltest.Server, error) {
		postgres, err := sharedPostgres()
		if err != nil {
			return nil, err
		}
		return sqltest.StartPgBouncer(postgres)
	})

	startedServers = make(chan *sqltest.Server, 2)
)

func startOnce(start func() (*sqltest.Server, error)) func() (*sqltest.Server, error) {
	return sync.OnceValues(func() (*sqltest.Server, error) {
		server, err := start()
		if err == nil {
			startedServers <- server
		}
		return server, err
	})
}

func TestMain(m *testing.M) {
	workIfChild()

	// The tests mostly wait, and a server has only 200 connections. The command line overrides this.
	flag.Set("test.parallel", "8")

	code := m.Run()
	close(startedServers)
	for server := range startedServers {
		server.Stop()
	}

	if code == 0 {
		if left := leakcheck.Wait(20 * time.Second); left != "" {
			fmt.Fprintf(os.Stderr, "goroutines are left after the tests:\n\n%s\n", left)
			code = 1
		}
	}
	os.Exit(code)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err, target error) {
	t.Helper()
	if !errors.Is(err, target) {
		t.Fatalf("got error %v, want %v", err, target)
	}
}

// async runs fn in a goroutine. The function that it returns waits for fn's result.
func async[T any](fn func() (T, error)) (wait func() (T, error)) {
	wait = sync.OnceValues(fn)
	go wait()
	return wait
}
