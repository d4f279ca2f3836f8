package redistest

import (
	"testing"
	"testing/synctest"
	"time"
)

// runRecorded returns the outcome of RetryIfStarved, without failing t.
func runRecorded(t *testing.T, measure func(func()) time.Duration, test func(testing.TB)) (failed bool) {
	outer, done := &attempt{TB: t}, make(chan struct{})
	go func() {
		defer close(done)
		retryIfStarved(outer, measure, test)
	}()
	<-done
	return outer.Failed()
}

// Timers are never late on a fake clock.
func TestRetryIfStarved_FailureCountsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		attempts := 0
		failed := runRecorded(t, measureStarvation, func(t testing.TB) {
			attempts++
			time.Sleep(time.Second)
			t.Fatal("wrong")
		})
		if !failed || attempts != 1 {
			t.Errorf("failed: %v after %d attempts, want a failure after one", failed, attempts)
		}
	})
}

func TestRetryIfStarved_SkipKeepsAnEarlierFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failed := runRecorded(t, measureStarvation, func(t testing.TB) {
			t.Error("wrong")
			t.Skip("the rest needs another server")
		})
		if !failed {
			t.Error("the failure was dropped")
		}
	})
}

// starved is measureStarvation on a busy machine.
func starved(f func()) time.Duration {
	measureStarvation(f)
	return time.Second
}

func TestStrict_FailsDespiteStarvation(t *testing.T) {
	if !runRecorded(t, starved, func(t testing.TB) { Strict(t).Error("two holders") }) {
		t.Error("the failure was dropped")
	}
}

func TestRetryIfStarved_RepeatsAfterStarvation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, failures := range []int{1, maxAttempts} {
			attempts := 0
			failed := runRecorded(t, starved, func(t testing.TB) {
				if attempts++; attempts <= failures {
					t.Error("too slow")
				}
			})
			if failed != (failures == maxAttempts) || attempts != min(failures+1, maxAttempts) {
				t.Errorf("%d failures: failed: %v after %d attempts", failures, failed, attempts)
			}
		}
	})
}
