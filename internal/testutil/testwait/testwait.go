// Package testwait lets a test wait for a condition instead of sleeping for a guessed time.
package testwait

import (
	"testing"
	"time"
)

const (
	// timeout is long enough for a machine that is busy with the tests of other packages. Only a
	// failing test waits for all of it.
	timeout = time.Minute

	pollInterval = 2 * time.Millisecond
)

// Until polls condition until it is true. After a minute it fails the test with a message that
// includes what. It must be called from the test's goroutine.
func Until(t testing.TB, what string, condition func() bool) {
	t.Helper()

	for deadline := time.Now().Add(timeout); !condition(); time.Sleep(pollInterval) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out after %v waiting for: %s", timeout, what)
		}
	}
}
