package leakcheck_test

import (
	"strings"
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

func TestWhatIsLeftIsFound(t *testing.T) {
	end := make(chan struct{})
	go func() { <-end }()
	if left := leakcheck.Wait(0); !strings.Contains(left, "TestWhatIsLeftIsFound.func1") {
		t.Errorf("found %q", left)
	}
	close(end)
}
