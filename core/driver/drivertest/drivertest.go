// Package drivertest is the conformance suite for implementations of [driver.Backend].
package drivertest

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// Run runs the suite, calling newBackend once per test. The tests run in parallel. The backends may
// share a server, because each test uses its own key prefix.
//
// A backend that lacks a feature, such as shared holds, must return [driver.ErrInvalidOption] with a
// reason; the tests of that feature are then skipped. So are the tests of wake-ups if its refusals
// are [driver.NotAcquiredError.Silent]. Timeouts allow for a slow backend on a busy machine.
//
// The suite injects no faults, so a backend needs its own tests of the errors that it returns when
// its server fails. Package [driver] states the rules.
func Run(t *testing.T, newBackend func(t *testing.T) driver.Backend) {
	t.Run("drivertest", func(t *testing.T) { // returns when the parallel tests have ended
		for _, c := range tests {
			t.Run(c.name, func(t *testing.T) {
				s := &suite{T: t, backend: newBackend(t), prefix: "drivertest:" + random(4) + ":", fences: map[driver.Key]int64{}}
				t.Cleanup(func() {
					if err := s.backend.Close(); err != nil {
						t.Errorf("close: %v", err)
					}
				})
				t.Parallel()
				c.test(s)
			})
		}
	})
}

const (
	long  = 20 * time.Second       // a TTL that outlives its test
	short = 600 * time.Millisecond // a TTL that expires during its test, but that a busy RedLock still grants
)

// suite is the state of one test.
type suite struct {
	*testing.T
	backend driver.Backend
	prefix  string

	mu     sync.Mutex
	fences map[driver.Key]int64 // the greatest token granted or reported for each key
}

// hold returns an exclusive hold by a new owner.
func (s *suite) hold(name string) driver.Hold {
	return driver.Hold{Key: driver.Key{Prefix: s.prefix, Name: name}, Owner: random(16), TTL: long, Since: time.Now(), Label: "drivertest"}
}

func (s *suite) shared(name string) driver.Hold {
	h := s.hold(name)
	h.Kind = driver.Shared
	return h
}

func (s *suite) limited(name string, limit int) driver.Hold {
	h := s.hold(name)
	h.Kind, h.Limit = driver.Limited, limit
	return h
}

// inEachMode returns a hold for each lock mode that the backend supports, each on its own key.
func (s *suite) inEachMode(name string) []driver.Hold {
	s.Helper()
	holds := []driver.Hold{s.hold("exclusive, " + name)}
	for _, h := range []driver.Hold{s.shared("shared, " + name), s.limited("limited, "+name, 3)} {
		if s.unsupported(h) == nil {
			holds = append(holds, h)
		}
	}
	return holds
}

func withNewOwner(h driver.Hold) driver.Hold {
	h.Owner, h.Fence = random(16), 0
	return h
}

// beside returns a hold that can be granted while h is held: another reader, another permit, or a
// hold that joins h.
func beside(h driver.Hold, ttl time.Duration) driver.Hold {
	other := withTTL(withNewOwner(h), ttl)
	if h.Kind == driver.Exclusive {
		other.Join, other.Fence = h.Owner, h.Fence
	}
	return other
}

// waiting returns h with a ticket for the wait queue.
func waiting(h driver.Hold) driver.Hold {
	h.Turn = driver.NewTurn(random(8), h)
	return h
}

func fair(h driver.Hold) driver.Hold {
	h = waiting(h)
	h.Fair = true
	return h
}

func withTTL(h driver.Hold, ttl time.Duration) driver.Hold {
	h.TTL = ttl
	return h
}

func random(bytes int) string {
	b := make([]byte, bytes)
	rand.Read(b)
	return hex.EncodeToString(b)
}

// try calls Acquire, retrying while the backend is unavailable, and checks that the token has grown.
func (s *suite) try(h driver.Hold) (grant driver.Grant, err error) {
	s.Helper()
	s.eventually("the backend is available", func() bool {
		grant, err = s.backend.Acquire(s.Context(), h)
		return !errors.Is(err, driver.ErrUnavailable)
	})
	if err == nil && grant.Fence != 0 && h.Join == "" {
		if last := s.recordFence(h.Key, grant.Fence); grant.Fence <= last {
			s.Errorf("fence %d after %d", grant.Fence, last)
		}
	}
	return grant, err
}

// repeatAcquire repeats Acquire for a current hold, as after a lost reply.
func (s *suite) repeatAcquire(h driver.Hold) driver.Grant {
	s.Helper()
	grant, err := s.backend.Acquire(s.Context(), h)
	s.want(err, nil)
	s.recordFence(h.Key, grant.Fence)
	return grant
}

// recordFence records a token that later ones must exceed, and returns the greatest earlier one.
func (s *suite) recordFence(key driver.Key, fence int64) (last int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	last = s.fences[key]
	s.fences[key] = max(last, fence)
	return last
}

func (s *suite) acquire(h driver.Hold) driver.Grant {
	s.Helper()
	grant, err := s.try(h)
	if err != nil {
		s.Fatalf("acquire %s: %v", driver.Quote(h.Key.Name), err)
	}
	return grant
}

// acquireIfSupported acquires h, and reports false if the backend does not support such holds.
func (s *suite) acquireIfSupported(h driver.Hold) bool {
	s.Helper()
	_, err := s.try(h)
	if errors.Is(err, driver.ErrInvalidOption) {
		return false
	}
	s.want(err, nil)
	return true
}

// held acquires an exclusive hold by a new owner.
func (s *suite) held(name string) driver.Hold {
	s.Helper()
	h := s.hold(name)
	s.acquire(h)
	return h
}

func (s *suite) refused(h driver.Hold) *driver.NotAcquiredError {
	s.Helper()
	_, err := s.try(h)
	var busy *driver.NotAcquiredError
	if !errors.As(err, &busy) {
		s.Fatalf("acquire %s, which is held: got %v, want a NotAcquiredError", driver.Quote(h.Key.Name), err)
	}
	return busy
}

// pollUntilGranted polls until h is granted, and returns how long that took.
func (s *suite) pollUntilGranted(h driver.Hold) time.Duration {
	s.Helper()
	began := time.Now()
	s.eventually("the key becomes free", func() bool {
		_, err := s.try(h)
		if err != nil && !errors.Is(err, driver.ErrNotAcquired) {
			s.Fatal(err)
		}
		return err == nil
	})
	return time.Since(began)
}

func (s *suite) extend(h driver.Hold) error {
	_, err := s.backend.Extend(s.Context(), h)
	return err
}

func (s *suite) end(h driver.Hold, after driver.After) error {
	_, err := s.backend.Release(s.Context(), h, after)
	if err == driver.ErrLater {
		return nil
	}
	return err
}

// release ends current holds.
func (s *suite) release(holds ...driver.Hold) {
	s.Helper()
	for _, h := range holds {
		s.want(s.end(h, driver.After{}), nil)
	}
}

// watch returns a function that waits for a wake-up with the given turn.
func (s *suite) watch(key driver.Key) (awaitWakeup func(turn string)) {
	wakeups := make(chan string, 1000)
	s.Cleanup(s.backend.Watch(key, func(turn string) {
		select {
		case wakeups <- turn:
		default:
		}
	}))
	return func(want string) {
		s.Helper()
		for end := time.After(10 * time.Second); ; {
			select {
			case turn := <-wakeups:
				if turn == want {
					return
				}
			case <-end:
				s.Fatalf("never woken with %q", want)
			}
		}
	}
}

func (s *suite) want(err, target error) {
	s.Helper()
	if !errors.Is(err, target) {
		s.Fatalf("got error %v, want %v", err, target)
	}
}

// eventually polls until ok, for at most 10 s.
func (s *suite) eventually(what string, ok func() bool) {
	s.Helper()
	for end := time.Now().Add(10 * time.Second); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			s.Fatalf("timed out waiting until %s", what)
		}
	}
}

// needs skips the test if the backend does not support holds like h.
func (s *suite) needs(h driver.Hold) {
	s.Helper()
	s.skipUnsupported(s.unsupported(h))
}

// unsupported tries h on a separate key, and returns the backend's ErrInvalidOption, if any.
func (s *suite) unsupported(h driver.Hold) error {
	s.Helper()
	h.Key.Name = "unsupported"
	_, err := s.try(h)
	if !errors.Is(err, driver.ErrInvalidOption) {
		s.want(err, nil)
		s.release(h)
		return nil
	}
	return err
}

func (s *suite) skipUnsupported(err error) {
	s.Helper()
	if !errors.Is(err, driver.ErrInvalidOption) {
		return
	}
	if reason, _ := strings.CutPrefix(err.Error(), driver.ErrInvalidOption.Error()); len(reason) <= 20 {
		s.Errorf("%q gives no reason", err)
	}
	s.Skip(err)
}

// inspector skips the test if the backend cannot inspect.
func (s *suite) inspector() driver.Inspector {
	s.Helper()
	inspector, ok := s.backend.(driver.Inspector)
	if !ok {
		s.Skip("the backend is not a driver.Inspector")
	}
	_, err := inspector.Inspect(s.Context(), s.hold("never").Key)
	s.skipUnsupported(err)
	return inspector
}
