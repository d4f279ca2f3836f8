//go:build unix

// Package sqllock_test tests package sqllock on real databases, through their real drivers.
//
// SQLite always runs. LATCHKIT_DATABASES, such as "postgres,mariadb,pgbouncer", names the servers to
// run on as well; a missing one is then a failure.
package sqllock_test

import (
	"errors"
	"slices"
	"sync"
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/sqltest"
)

func TestMain(m *testing.M) {
	serveIfChild()
	sqltest.Main(m)
}

// databaseNames returns the databases to test on.
func databaseNames(t *testing.T) []string {
	names := sqltest.Named()
	for _, name := range names {
		if clients[name] == nil {
			t.Fatalf("LATCHKIT_DATABASES: unknown database %q: must be postgres, mariadb, pgbouncer or sqlite", name)
		}
	}
	if !slices.Contains(names, "sqlite") {
		names = append(names, "sqlite")
	}
	return names
}

func requireServer(t *testing.T, start func() (*sqltest.Server, error)) *sqltest.Server {
	t.Helper()
	server, err := start()
	must(t, err)
	return server
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, targets ...error) {
	t.Helper()
	for _, target := range targets {
		if !errors.Is(err, target) {
			t.Errorf("got error %v, want %v", err, target)
		}
	}
}

// async runs fn in a goroutine. The function that it returns waits for fn's result.
func async[T any](fn func() (T, error)) (wait func() (T, error)) {
	wait = sync.OnceValues(fn)
	go wait()
	return wait
}
