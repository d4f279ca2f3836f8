package redistest

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"
)

const (
	maxAttempts = 4

	// The process counts as starved once its timers have been late by starvationLimit in total. A
	// delay below timerNoise is normal, and is not added.
	starvationLimit = 100 * time.Millisecond
	timerNoise      = 5 * time.Millisecond

	// A repetition waits for calmPeriod without starvation, but for maxCalmWait at most.
	calmPeriod  = 500 * time.Millisecond
	maxCalmWait = 15 * time.Second
)

// repeating lets only one repetition run at a time, so that they do not starve each other.
var repeating sync.Mutex

// RetryIfStarved runs a test whose outcome depends on real timeouts, such as that of a call to
// Redis. Those also expire when a busy machine does not run the process. So if the test fails while
// the process was measurably starved of CPU, it runs again when the machine is calmer, four times
// in all at most. Any other failure counts at once, and so does one that is reported through
// [Strict].
//
// Each attempt has its own Name, from which it can derive keys on a shared server.
func RetryIfStarved(t testing.TB, test func(t testing.TB)) {
	t.Helper()
	retryIfStarved(t, measureStarvation, test)
}

// Strict returns the test around t, if t is an attempt of [RetryIfStarved], or else t. Use it for
// failures that no delay may cause, such as two holders or a false outage. Call its Error methods,
// not Fatal.
func Strict(t testing.TB) testing.TB {
	if a, ok := t.(*attempt); ok {
		return a.TB
	}
	return t
}

func retryIfStarved(t testing.TB, measure func(func()) time.Duration, test func(t testing.TB)) {
	t.Helper()
	for n := 1; ; n++ {
		a := &attempt{TB: t, number: n}
		delay := a.run(measure, test)
		if !a.Failed() {
			if a.skipped {
				t.SkipNow()
			}
			return
		}

		report := strings.Join(a.failures, "\n")
		if delay < starvationLimit || n == maxAttempts || t.Failed() {
			t.Fatalf("attempt %d failed, with timers late by %v:\n%s", n, delay, report)
		}
		t.Logf("attempt %d is repeated, because timers were late by %v:\n%s", n, delay, report)
	}
}

// measureStarvation calls f, and returns by how much a periodic timer was late meanwhile.
func measureStarvation(f func()) (total time.Duration) {
	const period = 10 * time.Millisecond

	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()

	for running := true; running; {
		began := time.Now()
		select {
		case <-done:
			running = false
		case <-time.After(period):
		}
		if late := time.Since(began) - period; late > timerNoise {
			total += late
		}
	}
	return total
}

// attempt is a test that records its failures instead of reporting them.
type attempt struct {
	testing.TB
	number int

	mu       sync.Mutex
	failures []string
	skipped  bool
}

// run runs test, and returns by how much timers were late meanwhile.
func (a *attempt) run(measure func(func()) time.Duration, test func(t testing.TB)) time.Duration {
	if a.number > 1 {
		calmBy := time.Now().Add(maxCalmWait) // includes the wait for other repetitions
		repeating.Lock()
		defer repeating.Unlock()

		for time.Now().Before(calmBy) {
			if measureStarvation(func() { time.Sleep(calmPeriod) }) < starvationLimit {
				break
			}
		}
	}
	return measure(func() { test(a) })
}

func (a *attempt) Name() string { return fmt.Sprint(a.TB.Name(), "#", a.number) }

func (a *attempt) Failed() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.failures) > 0
}

// record adds a failure, with the lines of the test files that have led to it.
func (a *attempt) record(text string) {
	var where string
	for skip := 0; ; skip++ {
		_, file, line, ok := runtime.Caller(skip)
		if !ok {
			break
		}
		if strings.HasSuffix(file, "_test.go") {
			where = fmt.Sprintf("%s:%d: %s", file[strings.LastIndexByte(file, '/')+1:], line, where)
		}
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	a.failures = append(a.failures, where+text)
}

func (a *attempt) Fail()                             { a.record("failed") }
func (a *attempt) Error(args ...any)                 { a.record(fmt.Sprint(args...)) }
func (a *attempt) Errorf(format string, args ...any) { a.record(fmt.Sprintf(format, args...)) }
func (a *attempt) FailNow()                          { a.Fatal("failed") }
func (a *attempt) Fatalf(format string, args ...any) { a.Fatal(fmt.Sprintf(format, args...)) }

func (a *attempt) Fatal(args ...any) {
	a.Error(args...)
	runtime.Goexit()
}

func (a *attempt) Skipf(format string, args ...any) { a.Skip(fmt.Sprintf(format, args...)) }
func (a *attempt) SkipNow()                         { a.Skip() }

func (a *attempt) Skip(args ...any) {
	a.Log(args...)
	a.skipped = true
	runtime.Goexit()
}
