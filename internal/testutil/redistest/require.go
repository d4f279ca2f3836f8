package redistest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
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

// requireFaketime returns the path of libfaketime, and skips the test unless the run has named it.
// Servers built for another system bring their own allocator, with which libfaketime hangs or
// crashes.
func requireFaketime(t testing.TB) string {
	t.Helper()
	if os.Getenv("LATCHKIT_REQUIRE_FAKETIME") != "1" {
		skip(t, "needs libfaketime, and LATCHKIT_REQUIRE_FAKETIME=1 is not set; `make test-extras` sets it")
	}
	if runtime.GOOS != "linux" {
		skip(t, "a server's clock can be faked on Linux only")
	}
	if os.Getenv("LATCHKIT_REDIS_SERVER") != "" {
		skip(t, "only the clock of the system's own server can be faked, and LATCHKIT_REDIS_SERVER names another")
	}
	for _, pattern := range []string{
		"/usr/lib/*/faketime/libfaketime.so.1",
		"/usr/lib/faketime/libfaketime.so.1",
		"/usr/lib64/faketime/libfaketime.so.1",
		"/usr/local/lib/faketime/libfaketime.so.1",
	} {
		if found, _ := filepath.Glob(pattern); len(found) > 0 {
			return found[0]
		}
	}
	t.Fatal("LATCHKIT_REQUIRE_FAKETIME=1, and there is no libfaketime; the package is called faketime or libfaketime")
	return ""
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
