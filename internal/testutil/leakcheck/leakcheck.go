// Package leakcheck fails a package whose tests leave goroutines behind.
package leakcheck

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"
)

// patience is how long goroutines that were told to end may take.
const patience = 10 * time.Second

// Main runs the tests, and exits. It is called in TestMain.
func Main(m *testing.M) {
	code := m.Run()
	if code == 0 {
		if left := Wait(patience); left != "" {
			fmt.Fprintf(os.Stderr, "leakcheck: goroutines that are left after the tests:\n\n%s\n", left)
			code = 1
		}
	}
	os.Exit(code)
}

// Wait returns the stacks of the goroutines other than the caller's that are there after limit, and "" as soon as there
// are none.
func Wait(limit time.Duration) string {
	for deadline := time.Now().Add(limit); ; time.Sleep(10 * time.Millisecond) {
		left := others()
		if len(left) == 0 || time.Now().After(deadline) {
			return strings.Join(left, "\n\n")
		}
	}
}

// others leaves out the caller, which comes first, and the one goroutine that os/signal keeps for good.
func others() (stacks []string) {
	text := make([]byte, 1<<20)
	text = text[:runtime.Stack(text, true)]
	for _, stack := range strings.Split(strings.TrimSpace(string(text)), "\n\n")[1:] {
		if !strings.Contains(stack, "os/signal.loop") {
			stacks = append(stacks, stack)
		}
	}
	return stacks
}
