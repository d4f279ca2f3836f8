package leakcheck_test

import (
	"strings"
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

func TestWait_FindsALeak(t *testing.T) {
	end := make(chan struct{})
	go func() { <-end }()
	if leaked := leakcheck.Wait(0); !strings.Contains(leaked, "TestWait_FindsALeak.func1") {
		t.Errorf("found %q", leaked)
	}
	close(end)
}
