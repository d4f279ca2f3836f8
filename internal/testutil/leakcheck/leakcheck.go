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

// exitTimeout is how long goroutines may take to exit after the tests.
const exitTimeout = 10 * time.Second

// Main runs the tests, checks for leaks and exits. Call it from TestMain.
func Main(m *testing.M) {
	code := m.Run()
	if code == 0 {
		if leaked := Wait(exitTimeout); leaked != "" {
			fmt.Fprintf(os.Stderr, "leakcheck: goroutines still running after the tests:\n\n%s\n", leaked)
			code = 1
		}
	}
	os.Exit(code)
}

// Wait waits up to limit for all other goroutines to exit. It returns the stacks of those that
// remain, or "" if none does.
func Wait(limit time.Duration) string {
	for deadline := time.Now().Add(limit); ; time.Sleep(10 * time.Millisecond) {
		leaked := otherStacks()
		if len(leaked) == 0 || time.Now().After(deadline) {
			return strings.Join(leaked, "\n\n")
		}
	}
}

// otherStacks returns all stacks except the caller's, which comes first, and that of os/signal's
// goroutine, which never exits.
func otherStacks() (stacks []string) {
	text := make([]byte, 1<<20)
	text = text[:runtime.Stack(text, true)]
	for _, stack := range strings.Split(strings.TrimSpace(string(text)), "\n\n")[1:] {
		if !strings.Contains(stack, "os/signal.loop") {
			stacks = append(stacks, stack)
		}
	}
	return stacks
}
