//go:build unix

package sqltest

import (
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
)

// These servers are started on first use, and shared by the tests that do not stop them. A package
// that uses one calls [Main].
var (
	SharedPostgres  = Share(func() (*Server, error) { return StartPostgres(PostgresOptions{}) })
	SharedMariaDB   = Share(StartMariaDB)
	SharedPgBouncer = Share(func() (*Server, error) {
		postgres, err := SharedPostgres()
		if err != nil {
			return nil, err
		}
		return StartPgBouncer(postgres)
	})
)

// shared lists the shared servers that have been started.
var shared struct {
	sync.Mutex
	stops []func()
}

// Share returns a function that calls start once, and always returns its result. [Main] stops that
// server.
func Share[S interface{ Stop() }](start func() (S, error)) func() (S, error) {
	return sync.OnceValues(func() (S, error) {
		server, err := start()
		if err == nil {
			shared.Lock()
			defer shared.Unlock()
			shared.stops = append(shared.stops, server.Stop)
		}
		return server, err
	})
}

// Main runs the tests, stops the shared servers, checks that no goroutine is left, and exits. Call it
// from TestMain.
func Main(m *testing.M) {
	code := m.Run()

	shared.Lock()
	for _, stop := range slices.Backward(shared.stops) {
		stop()
	}
	shared.Unlock()

	if code == 0 {
		if left := leakcheck.Wait(20 * time.Second); left != "" {
			fmt.Fprintf(os.Stderr, "goroutines are left after the tests:\n\n%s\n", left)
			code = 1
		}
	}
	os.Exit(code)
}
