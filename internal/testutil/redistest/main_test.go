package redistest_test

import (
	"os"
	"testing"
	"time"

	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
)

func TestMain(m *testing.M) {
	if os.Getenv(childEnv) != "" {
		os.Exit(m.Run()) // see reap_test.go
	}
	leakcheck.Main(m)
}

// retryFor calls try until it succeeds, and fails the test after limit.
func retryFor(t *testing.T, limit time.Duration, try func() error) {
	t.Helper()
	deadline := time.Now().Add(limit)
	err := try()
	for ; err != nil && time.Now().Before(deadline); err = try() {
		<-time.After(5 * time.Millisecond)
	}
	if err != nil {
		t.Fatalf("after %v: %v", limit, err)
	}
}
