package storetest

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// Must ends the test if err is not nil.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Want expects err to match target.
func Want(t testing.TB, err, target error) {
	t.Helper()
	if errors.Is(target, driver.ErrInconclusive) {
		ForbidOutage(t, err)
	}
	if !errors.Is(err, target) {
		t.Errorf("got error %v, want %v", err, target)
	}
}

// ForbidOutage checks the error of a call to a healthy server. An outage fails even on a busy
// machine, because it would let a fallback grant locks that other processes hold.
func ForbidOutage(t testing.TB, err error) {
	t.Helper()
	if driver.IsOutage(err) {
		redistest.Strict(t).Errorf("outage reported for a healthy server: %v", err)
	}
}

// WantExcluded expects err to refuse a key that is held. A grant fails even on a busy machine.
func WantExcluded(t testing.TB, err error) {
	t.Helper()
	if err == nil {
		redistest.Strict(t).Error("two holders")
		return
	}
	Want(t, err, driver.ErrNotAcquired)
}

// MustStillHold is [Must] for a call on a hold that has not ended. A loss fails even on a busy machine.
func MustStillHold(t testing.TB, err error) {
	t.Helper()
	if errors.Is(err, driver.ErrLost) {
		redistest.Strict(t).Errorf("a valid hold was reported as lost: %v", err)
	}
	Must(t, err)
}

// WantHigherFence expects the fencing token to have grown, even on a busy machine.
func WantHigherFence(t testing.TB, next, previous int64) {
	t.Helper()
	if next <= previous {
		redistest.Strict(t).Errorf("fence %d after %d", next, previous)
	}
}

// Eventually polls until ok, for at most 20 s. It pauses long enough for ok to call a server.
func Eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(20 * time.Second); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting for: %s", what)
		}
	}
}

// Within fails the test when f takes longer than limit.
func Within(t testing.TB, limit time.Duration, f func()) {
	t.Helper()
	began := time.Now()
	f()
	if took := time.Since(began); took > limit {
		t.Errorf("it took %v, want %v at most", took, limit)
	}
}

// WantText expects the message of err to contain text.
func WantText(t testing.TB, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got error %v, want one that contains %q", err, text)
	}
}

// TimedTests are subtests, by name, whose outcome depends on real timeouts.
type TimedTests map[string]func(t testing.TB)

// RunConcurrently runs subtests that mostly wait, more at once than -parallel would allow.
func RunConcurrently(t *testing.T, tests TimedTests) {
	var all sync.WaitGroup
	for name, test := range tests {
		all.Go(func() { t.Run(name, func(t *testing.T) { redistest.RetryIfStarved(t, test) }) })
	}
	all.Wait()
}
