//go:build unix

// Package outage_test takes a service through long outages of real servers.
//
//	make quick PKG=tests/outage    one case of each kind
//	make test-outages              all cases, at the size of an hour's outage
//	make test-starved              a service that is short of CPU
//
// The tests measure the heap, so they do not run in parallel.
package outage_test

import (
	"flag"
	"log/slog"
	"os"
	"runtime"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9/logging"

	"github.com/latchkit/latchkit/internal/testutil/sqltest"
)

var runAll = flag.Bool("outages.all", false, "run all cases, which takes minutes")

func TestMain(m *testing.M) {
	logging.Disable()
	slog.SetDefault(slog.New(slog.DiscardHandler))
	if os.Getenv(redisAddrEnv) != "" {
		runInstance()
		return
	}
	sqltest.Main(m)
}

func skipUnless(t *testing.T, isQuick bool) {
	t.Helper()
	if !isQuick && !*runAll {
		t.Skip("make test-outages runs this case")
	}
}

// runSideBySide runs all subtests at once, whatever -parallel is, because they mostly wait.
func runSideBySide(t *testing.T, tests map[string]func(*testing.T)) {
	var running sync.WaitGroup
	for name, test := range tests {
		running.Go(func() { t.Run(name, test) })
	}
	running.Wait()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func heapSize() int {
	runtime.GC()
	runtime.GC() // the first one only moves what a sync.Pool has
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}
