package fallback_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sony/gobreaker/v2"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/fallback"
	"github.com/latchkit/latchkit/internal/testutil/logtest"
)

// The tests of long outages on real servers are in tests/outage.

// slowCompletionStore is a store that takes a fixed time for each completion, and counts those in flight.
type slowCompletionStore struct {
	*store
	delay time.Duration

	mu                   sync.Mutex
	inFlight, peak, sent int
}

func (s *slowCompletionStore) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	if after.Keep > 0 {
		s.mu.Lock()
		s.sent++
		s.inFlight++
		s.peak = max(s.peak, s.inFlight)
		s.mu.Unlock()

		time.Sleep(s.delay)

		s.mu.Lock()
		s.inFlight--
		s.mu.Unlock()
	}
	return s.store.Release(ctx, h, after)
}

func (s *slowCompletionStore) counts() (peak, sent int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.peak, s.sent
}

func orderKey(i int) string { return fmt.Sprint("order:", i) }

// completeOrders completes the keys from first up to but not including end, for a day.
func completeOrders(t testing.TB, locks *core.Locks, first, end int, result []byte) {
	t.Helper()
	for i := first; i < end; i++ {
		if err := acquire(t, locks, orderKey(i)).Complete(context.Background(), result, 24*time.Hour); err != nil {
			t.Fatalf("complete %s: %v", orderKey(i), err)
		}
	}
}

// isCompleted reports whether locks refuses key as completed. It leaves a free key free.
func isCompleted(t *testing.T, locks *core.Locks, key string) bool {
	t.Helper()
	lease, err := locks.Acquire(t.Context(), key)
	if err == nil {
		release(t, lease)
		return false
	}

	var busy *core.NotAcquiredError
	if !errors.As(err, &busy) || !busy.Completed {
		t.Fatalf("acquire %s: got error %v, want a grant or a completion", key, err)
	}
	return true
}

func closeWithin(t *testing.T, locks *core.Locks, limit time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	if err := locks.Close(ctx); err != nil {
		t.Errorf("Close returned %v, want everything to be stored within %v", err, limit)
	}
}

// recoverWithBacklog returns once the write-back of n completions has begun.
func recoverWithBacklog(t *testing.T, s *slowCompletionStore, locks *core.Locks, n int) {
	t.Helper()
	completeOrders(t, locks, 0, n, []byte("receipt"))
	s.set("", none)
	wantState(t, locks, "", "half-open")
	synctest.Wait()
}

func TestWriteBack_SlowServer(t *testing.T) {
	for _, delay := range []time.Duration{150 * time.Millisecond, 1500 * time.Millisecond} {
		t.Run(delay.String(), func(t *testing.T) {
			onFakeClock(t, func(t *testing.T) {
				const backlog = 1500
				var openings atomic.Int64
				s := &slowCompletionStore{store: newStore(), delay: delay}
				locks := newEngine(t, fallback.Wrap(s, fallback.WithBreaker(gobreaker.Settings{
					Timeout:     10 * time.Second,
					ReadyToTrip: func(gobreaker.Counts) bool { return true },
					OnStateChange: func(_ string, _, to gobreaker.State) {
						if to == gobreaker.StateOpen {
							openings.Add(1)
						}
					},
				})))
				openBreaker(t, s.store, locks, down)
				time.Sleep(9 * time.Second) // until shortly before the probe
				recoverWithBacklog(t, s, locks, backlog)

				closeWithin(t, locks, 2*backlog/64*delay+5*time.Second)
				if peak, sent := s.counts(); peak != 64 || sent > backlog+64 {
					t.Errorf("%d completions were sent, up to %d at once; want about %d, and 64 at once", sent, peak, backlog)
				}
				if n := openings.Load(); n != 1 {
					t.Errorf("the breaker opened %d times, want once", n)
				}
				elsewhere := newEngine(t, s.store)
				for i := range backlog {
					if !isCompleted(t, elsewhere, orderKey(i)) {
						t.Fatalf("%s is free, want it to be stored as completed", orderKey(i))
					}
				}
			})
		})
	}
}

// The engine's next repeats are up to 5 s away when the resync ends.
func TestWriteBack_EndsWithTheResync(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		var log logtest.Buffer
		s := &slowCompletionStore{store: newStore()}
		locks := newEngine(t, fallback.Wrap(s, logTo(&log)))
		openBreaker(t, s.store, locks, down)
		completeOrders(t, locks, 0, 10_000, nil)
		s.set("", none)
		wantState(t, locks, "", "closed")
		synctest.Wait()

		closeWithin(t, locks, time.Millisecond)
		if want := `recovered" backend=redis node="" kept_bytes=0`; !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %s:\n%s", want, log.String())
		}
		wantKept(t, newEngine(t, s.store), strings.Repeat("x", 10_000))
	})
}

// The first resync has stored some completions, and the second does not get to send all of them.
func TestWriteBack_ServerLosesItsDataMeanwhile(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		const backlog = 12_000
		s := &slowCompletionStore{store: newStore(), delay: 100 * time.Millisecond}
		locks := newEngine(t, fallback.Wrap(s))
		openBreaker(t, s.store, locks, down)
		recoverWithBacklog(t, s, locks, backlog)
		time.Sleep(250 * time.Millisecond)

		// The process has dropped some completions because they were stored. The server keeps only those.
		s.set("", down)
		wantState(t, locks, "", "open")
		var dropped []string
		for i := range backlog {
			if !isCompleted(t, locks, orderKey(i)) {
				dropped = append(dropped, orderKey(i))
			}
		}
		s.restart()
		for _, key := range dropped {
			h := driver.Hold{Key: driver.Key{Name: key}, Owner: driver.NewOwner()}
			_, _ = s.memory.Release(t.Context(), h, driver.After{Keep: time.Hour, Late: true})
		}

		s.set("", none)
		closeWithin(t, locks, 5*time.Minute)
		elsewhere := newEngine(t, s.store)
		for i := range backlog {
			if !isCompleted(t, elsewhere, orderKey(i)) {
				t.Fatalf("%s is free, want it to be stored again", orderKey(i))
			}
		}
	})
}

func TestWriteBack_LogsItsEnd(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		const line = "has finished its write-back"
		var log logtest.Buffer
		s := &slowCompletionStore{store: newStore(), delay: 300 * time.Millisecond}
		locks := newEngine(t, fallback.Wrap(s, logTo(&log)))
		openBreaker(t, s.store, locks, down)
		recoverWithBacklog(t, s, locks, 1000)
		wantState(t, locks, "", "closed")
		synctest.Wait()
		if text := log.String(); strings.Contains(text, line) || strings.Contains(text, "kept_bytes=0") {
			t.Errorf("when the breaker closes the log is as follows, want it to show a backlog:\n%s", text)
		}

		time.Sleep(time.Minute)
		release(t, acquire(t, locks, "later"))
		synctest.Wait()
		if n := strings.Count(log.String(), line); n != 1 {
			t.Errorf("the log has %q %d times, want once:\n%s", line, n, log.String())
		}
	})
}

func TestWriteBack_LargeResults(t *testing.T) {
	for size, wantPeak := range map[int]int{60 << 10: 8, 1 << 20: 1} {
		onFakeClock(t, func(t *testing.T) {
			s := &slowCompletionStore{store: newStore(), delay: 150 * time.Millisecond}
			locks := newEngine(t, fallback.Wrap(s))
			openBreaker(t, s.store, locks, down)
			completeOrders(t, locks, 0, 70, make([]byte, size))
			s.set("", none)

			closeWithin(t, locks, time.Minute)
			if peak, _ := s.counts(); peak != wantPeak {
				t.Errorf("up to %d results of %d bytes were in flight, want %d", peak, size, wantPeak)
			}
		})
	}
}

func TestWriteBack_DelaysNoRequest(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := &slowCompletionStore{store: newStore(), delay: 150 * time.Millisecond}
		locks := newEngine(t, fallback.Wrap(s))
		openBreaker(t, s.store, locks, down)
		local := acquire(t, locks, "local")
		recoverWithBacklog(t, s, locks, 1500)

		for _, lease := range []*core.Lease{local, acquire(t, locks, "remote")} {
			start := time.Now()
			err := lease.Complete(t.Context(), nil, time.Hour)
			if took := time.Since(start); err != nil || took != s.delay {
				t.Errorf("completing %s returned %v after %v, want nil after the server's %v", lease.Key(), err, took, s.delay)
			}
		}
	})
}

func TestWriteBack_LeasesGoFirst(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := &slowCompletionStore{store: newStore(), delay: 150 * time.Millisecond}
		locks, elsewhere := newEngine(t, fallback.Wrap(s)), newEngine(t, s.store)
		openBreaker(t, s.store, locks, down)
		for i := range 20 {
			acquire(t, locks, fmt.Sprint("job:", i))
		}
		recoverWithBacklog(t, s, locks, 3000)

		for i := range 20 {
			wantBusy(t, elsewhere, fmt.Sprint("job:", i))
		}
	})
}

// The completions are waiting to be sent when their keys are forced.
func TestWriteBack_DoesNotUndoForceRelease(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		const backlog = 1000
		s := &slowCompletionStore{store: newStore(), delay: 300 * time.Millisecond}
		locks := newEngine(t, fallback.Wrap(s))
		openBreaker(t, s.store, locks, down)
		recoverWithBacklog(t, s, locks, backlog)
		wantState(t, locks, "", "closed")
		synctest.Wait()

		_, before := s.counts()
		for i := range backlog {
			if err := locks.ForceRelease(t.Context(), orderKey(i)); err != nil {
				t.Fatal(err)
			}
		}
		closeWithin(t, locks, time.Minute)
		if _, after := s.counts(); after != before || before >= backlog {
			t.Errorf("%d completions were sent before their keys were forced and %d after, want some and none", before, after-before)
		}
	})
}

// A key that the server cannot take yet is repeated by the engine alone, every 50 ms.
func TestWriteBack_ResyncDoesNotRetry(t *testing.T) {
	onFakeClock(t, func(t *testing.T) {
		s := &slowCompletionStore{store: newStore()}
		locks := newEngine(t, fallback.Wrap(s))
		openBreaker(t, s.store, locks, down)
		completeOrders(t, locks, 0, 1, nil)
		s.set(orderKey(0), migrating)
		s.set("", none)
		wantState(t, locks, "", "closed")

		_, before := s.counts()
		time.Sleep(time.Minute)
		if _, after := s.counts(); after-before > 1201 {
			t.Errorf("the completion was sent %d times in a minute, want the engine's 1,200", after-before)
		}
	})
}
