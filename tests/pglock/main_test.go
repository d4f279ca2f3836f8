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
	"sync"
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/sqltest"
)

var runAll = flag.Bool("outages.all", false, "run every failover and every state of the table, which takes minutes")

func TestMain(m *testing.M) {
	workIfChild()

	// The tests mostly wait, and a server has only 200 connections. The command line overrides this.
	flag.Set("test.parallel", "8")

	sqltest.Main(m)
}

// skipIfShort leaves a test that takes many seconds out of make quick.
func skipIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("not with -short: it takes many seconds")
	}
}

func must(t testing.TB, err error) {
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

// inParallel calls fn for 0 to n-1 at once, and fails the test if any call returns an error.
func inParallel(t testing.TB, n int, fn func(i int) error) {
	t.Helper()
	errs := make([]error, n)
	var calls sync.WaitGroup
	for i := range n {
		calls.Go(func() {
			if err := fn(i); err != nil {
				errs[i] = fmt.Errorf("call %d: %w", i, err)
			}
		})
	}
	calls.Wait()
	must(t, errors.Join(errs...))
}

// sqlState returns the code of an error that the server sent, or "".
func sqlState(err error) string {
	var coded interface{ SQLState() string }
	if errors.As(err, &coded) {
		return coded.SQLState()
	}
	return ""
}
