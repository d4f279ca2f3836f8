package drivertest

import (
	"bytes"
	"errors"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// onlyOwner makes calls that differ from the holder's in nothing but the owner token.
func onlyOwner(s *suite) {
	for _, h := range s.inEachMode("k") {
		h.Fence = s.acquire(h).Fence
		other := withNewOwner(h)
		s.wantLost(other, driver.ErrTaken)
		s.want(s.end(other, driver.After{Keep: long, Result: []byte("late"), Late: true}), driver.ErrTaken)
		s.wantHeld(h)

		s.release(h)
		s.wantLost(h, driver.ErrLost) // a slow node of a RedLock may have accepted another owner
		s.release(s.held(h.Key.Name))
	}
}

// nextHolder checks that a key keeps neither the fingerprint nor the result of an earlier holder.
func nextHolder(s *suite) {
	completion := driver.After{Keep: 10 * time.Millisecond, Result: []byte("first result")}
	for _, c := range []struct {
		name        string
		after       driver.After // of the first holder
		fingerprint string
		result      []byte
	}{
		{"after a release", driver.After{}, "second", []byte("second result")},
		{"after a completion", completion, "second", []byte("second result")},
		{"without a fingerprint or result", completion, "", nil},
	} {
		for _, first := range s.inEachMode(c.name) {
			second, contender := withNewOwner(first), s.hold(first.Key.Name)
			first.Fingerprint, second.Fingerprint, contender.Fingerprint = "first", c.fingerprint, "contender"
			s.acquire(first)
			s.want(s.end(first, c.after), nil)

			s.pollUntilGranted(second)
			if busy := s.refused(contender); busy.Completed || busy.Result != nil || busy.Fingerprint != c.fingerprint {
				s.Errorf("%v, with fingerprint %q and result %q; want it held, with %q and no result",
					busy, busy.Fingerprint, busy.Result, c.fingerprint)
			}
			s.want(s.end(second, driver.After{Keep: long, Result: c.result}), nil)
			s.wantCompleted(second, c.result)
		}
	}
}

// resultKeepsFingerprint lets two former holders complete a key. The result that stays must not
// appear under the fingerprint of the other.
func resultKeepsFingerprint(s *suite) {
	for _, first := range s.inEachMode("k") {
		second := withNewOwner(first)
		first.Fingerprint, second.Fingerprint = "first", "second"
		for _, h := range []driver.Hold{first, second} {
			s.acquire(h)
			s.release(h)
		}

		result := []byte("first result")
		s.want(s.end(first, driver.After{Keep: long, Result: result, Late: true}), nil)
		s.wantCompleted(first, result)

		s.wantLost(second, driver.ErrLost)
		s.want(s.end(second, driver.After{Keep: 2 * long, Result: []byte("second result"), Late: true}), nil)
		s.wantCompleted(first, result)
	}
}

// wantHeld checks that h excludes others and can be extended.
func (s *suite) wantHeld(h driver.Hold) {
	s.Helper()
	if busy := s.refused(s.hold(h.Key.Name)); busy.Completed {
		s.Errorf("%v, want it held", busy)
	}
	if err := s.extend(h); err != nil {
		s.Errorf("%s: Extend by the holder: got %v, want nil", h.Key.Name, err)
	}
}

// wantLost checks that h can be neither extended, completed nor released.
func (s *suite) wantLost(h driver.Hold, want error) {
	s.Helper()
	check := func(call string, err error) {
		s.Helper()
		if !errors.Is(err, want) {
			s.Fatalf("%s: %s without the hold: got %v, want %v", h.Key.Name, call, err, want)
		}
	}

	check("Extend", s.extend(withTTL(h, long)))
	if h.Join == "" { // a joined hold never completes the key
		check("a completion", s.end(h, driver.After{Keep: long, Result: []byte("lost")}))
	}
	check("Release", s.end(h, driver.After{}))
}

// wantCompleted checks that a duplicate of h gets result, and the fingerprint of h.
func (s *suite) wantCompleted(h driver.Hold, result []byte) {
	s.Helper()
	busy := s.refused(withNewOwner(h))
	if !busy.Completed || busy.Fingerprint != h.Fingerprint || !bytes.Equal(busy.Result, result) {
		s.Errorf("%v, with fingerprint %q and result %q; want it completed, with %q and %q",
			busy, busy.Fingerprint, busy.Result, h.Fingerprint, result)
	}
}
