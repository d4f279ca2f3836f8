package redistest

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"testing"
)

// requireServer returns the path of the server binary. It skips the test unless the run has named
// Redis. What the machine has installed plays no part, so that it cannot hide a missing step of the
// set-up.
func requireServer(t testing.TB, binary string) string {
	t.Helper()
	if os.Getenv("LATCHKIT_REQUIRE_REDIS") != "1" {
		skip(t, "needs Redis, and LATCHKIT_REQUIRE_REDIS=1 is not set; `make quick` and `make test` set it")
	}

	if binary == "" {
		binary = "redis-server"
	}
	path, err := exec.LookPath(binary)
	if err != nil {
		t.Fatalf("LATCHKIT_REQUIRE_REDIS=1, and there is no Redis: %v", err)
	}
	return path
}

// requireFaketime skips the test unless the run has asked for fake clocks.
func requireFaketime(t testing.TB) {
	t.Helper()
	if os.Getenv("LATCHKIT_REQUIRE_FAKETIME") != "1" {
		skip(t, "needs a server with a fake clock, and LATCHKIT_REQUIRE_FAKETIME=1 is not set; `make test-extras` sets it")
	}
	if runtime.GOOS != "linux" {
		skip(t, "a server's clock can be faked on Linux only")
	}
}

// reportedSkips limits the output to one line for each reason.
var reportedSkips sync.Map

// skip also prints the reason to standard error, because go test hides it without -v.
func skip(t testing.TB, reason string) {
	t.Helper()
	if _, again := reportedSkips.LoadOrStore(reason, true); !again {
		fmt.Fprintf(os.Stderr, "SKIPPED %s and others: %s\n", t.Name(), reason)
	}
	t.Skip(reason)
}
