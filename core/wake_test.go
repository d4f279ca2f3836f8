package core_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// attemptLog records when a backend's Acquire is called.
type attemptLog struct {
	mu    sync.Mutex
	times []time.Time
}

func (l *attemptLog) record(call string, _ driver.Hold) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if call == "acquire" {
		l.times = append(l.times, time.Now())
	}
	return nil
}

// wantGrowingGaps checks the attempts since the last call: the nth is followed by a gap of n times 4 ms,
// up to 100 ms, give or take a half.
func (l *attemptLog) wantGrowingGaps(t *testing.T, minAttempts int) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()

	if len(l.times) < minAttempts {
		t.Fatalf("the waiter made %d attempts, want at least %d", len(l.times), minAttempts)
	}
	for n := 1; n < len(l.times); n++ {
		mean := min(time.Duration(n)*4*time.Millisecond, 100*time.Millisecond)
		if gap := l.times[n].Sub(l.times[n-1]); gap < mean/2 || gap > mean*3/2 {
			t.Errorf("refusal %d was followed by a gap of %v, want about %v", n, gap, mean)
		}
	}
	l.times = nil
}

func TestWait_PollsLessOftenWithEachRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := core.Local()
		var attempts attemptLog
		other := newLocks(t, backend)
		locks := newLocks(t, hookedBackend{noWakeBackend{backend}, attempts.record}, core.WithWait(time.Minute))

		first := acquire(t, other, "k")
		time.AfterFunc(5*time.Second, func() { release(t, first) })
		lease := acquire(t, locks, "k")
		attempts.wantGrowingGaps(t, 30)

		// A local waiter keeps the key's state alive. Its polls start anew, because the key was granted.
		waiter := make(chan *core.Lease)
		go func() { waiter <- acquire(t, locks, "k") }()
		time.Sleep(time.Second) // too late for a hand-off
		must(t, other.ForceRelease(t.Context(), "k"))
		second := acquire(t, other, "k")
		time.AfterFunc(time.Second, func() { release(t, second) })
		wantErr(t, lease.Release(t.Context()), core.ErrLost)

		release(t, <-waiter)
		attempts.wantGrowingGaps(t, 10)
	})
}
