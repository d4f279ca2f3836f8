package adaptertest

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
)

// MainWithFasthttp is leakcheck.Main for tests that use fasthttp or fiber, whose clocks and caches
// have goroutines that never exit.
func MainWithFasthttp(m *testing.M) {
	if code := m.Run(); code != 0 {
		os.Exit(code)
	}

	isTheirs := func(stack string) bool {
		isFiber := strings.Contains(stack, "valyala/fasthttp") || strings.Contains(stack, "gofiber/")
		return stack == "" || isFiber && !strings.Contains(stack, "latchkit/")
	}
	for deadline := time.Now().Add(10 * time.Second); ; {
		leaked := slices.DeleteFunc(strings.Split(leakcheck.Wait(10*time.Millisecond), "\n\n"), isTheirs)
		if len(leaked) == 0 {
			os.Exit(0)
		}
		if time.Now().After(deadline) {
			fmt.Fprintf(os.Stderr, "goroutines still running after the tests:\n\n%s\n", strings.Join(leaked, "\n\n"))
			os.Exit(1)
		}
	}
}
