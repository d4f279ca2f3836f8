package drivertest

import (
	"errors"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// lastsItsTTL compares the time that the backend reports with the time that the holder counts on.
func lastsItsTTL(s *suite) {
	for _, h := range s.inEachMode("k") {
		check := func(call string, deadline time.Time) {
			s.Helper()
			const rounding = time.Second
			left := s.refused(s.hold(h.Key.Name)).RetryAfter
			if want := time.Until(deadline); left < want-rounding {
				s.Errorf("%s: %v are left after %s, want %v", h.Key.Name, left, call, want)
			}
		}

		deadline := time.Now().Add(long / 2)
		s.acquire(withTTL(h, long/2))
		check("Acquire", deadline)

		deadline = time.Now().Add(long)
		s.want(s.extend(h), nil)
		check("Extend", deadline)

		deadline = time.Now().Add(2 * long)
		s.want(s.end(h, driver.After{Keep: 2 * long}), nil)
		check("the completion", deadline)
	}
}

// mixedTTLs combines short and long periods on each key, and checks the keys once the short ones have
// passed. RetryAfter is not enough here, because a backend may store a deadline for the key as well
// as for each holder.
func mixedTTLs(s *suite) {
	cases := []struct {
		name string
		// start returns nil if there is nothing to check.
		start func(s *suite, h driver.Hold) (check func())
	}{
		{"extended by less", extendByLess},
		{"extended by more", extendByMore},
		{"acquired again after Extend", repeatAfterExtend},
		{"expired", leaveToExpire},
		{"beside a shorter hold", addShorterHold},
		{"beside a longer hold", addLongerHold},
		{"extended past another hold", extendPastAnotherHold},
		{"after another hold has ended", releaseOneOfThree},
		{"beside a shorter completion", completeBesideLongerHold},
		{"completed beside a shorter hold", completeBesideShorterHold},
		{"completed for longer than any hold", completeForLonger},
		{"completed twice", completeTwice},
	}

	var checks []func()
	modes := s.inEachMode("k")
	for _, c := range cases {
		for _, h := range modes {
			h = withNewOwner(h)
			h.Key.Name = h.Kind.String() + ", " + c.name
			if check := c.start(s, h); check != nil {
				checks = append(checks, check)
			}
		}
	}

	// A backend may round its deadlines up, so wait until it has ended a short hold that began last.
	s.acquire(withTTL(s.hold("last"), short))
	time.Sleep(short * 3 / 2)
	s.pollUntilGranted(s.hold("last"))

	for _, check := range checks {
		check()
	}
}

func extendByLess(s *suite, h driver.Hold) (check func()) {
	s.acquire(h)
	s.want(s.extend(withTTL(h, short)), nil)
	return func() { s.wantHeld(h) }
}

func extendByMore(s *suite, h driver.Hold) (check func()) {
	began := time.Now()
	s.acquire(withTTL(h, short))
	if !s.wasInTime(s.extend(h), began) {
		return nil
	}
	return func() { s.wantHeld(h) }
}

// repeatAfterExtend lets a copy of the Acquire arrive late. It must not undo the Extend, which has
// promised that the hold lasts at least its TTL.
func repeatAfterExtend(s *suite, h driver.Hold) (check func()) {
	if check = extendByMore(s, h); check == nil {
		return nil
	}

	_, err := s.backend.Acquire(s.Context(), withTTL(h, short))
	if !errors.Is(err, driver.ErrUnavailable) {
		s.want(err, nil)
	}
	return check
}

func leaveToExpire(s *suite, h driver.Hold) (check func()) {
	s.acquire(withTTL(h, short))
	return func() {
		s.wantLost(h, driver.ErrGone)
		s.release(s.held(h.Key.Name))
	}
}

func addShorterHold(s *suite, h driver.Hold) (check func()) {
	h.Fence = s.acquire(h).Fence
	second := beside(h, short)
	if !s.acquireIfSupported(second) {
		return nil
	}

	return func() {
		if second.Join != "" {
			if _, err := s.try(beside(second, long)); !errors.Is(err, driver.ErrLost) {
				s.Errorf("joining an expired hold: got %v, want ErrLost", err)
			}
		}
		s.wantLost(second, driver.ErrTaken)
		s.wantHeld(h)
	}
}

func addLongerHold(s *suite, h driver.Hold) (check func()) {
	second, ok := s.acquireShortAndAnother(h, long)
	if !ok {
		return nil
	}
	return func() { s.wantHeld(second) }
}

func extendPastAnotherHold(s *suite, h driver.Hold) (check func()) {
	began := time.Now()
	second, ok := s.acquireShortAndAnother(h, short)
	if !ok || !s.wasInTime(s.extend(h), began) {
		return nil
	}

	return func() {
		s.wantLost(second, driver.ErrTaken)
		s.wantHeld(h)
	}
}

// releaseOneOfThree ends the hold that would expire last, so that the key needs a new deadline.
func releaseOneOfThree(s *suite, h driver.Hold) (check func()) {
	h.Fence = s.acquire(h).Fence
	stays := beside(h, long*3/4)
	if !s.acquireIfSupported(stays) {
		return nil
	}
	s.acquire(beside(h, short))
	s.release(h)
	return func() { s.wantHeld(stays) }
}

func completeBesideLongerHold(s *suite, h driver.Hold) (check func()) {
	h.Fence = s.acquire(withTTL(h, long/2)).Fence
	second := beside(h, long)
	if !s.acquireIfSupported(second) {
		return nil
	}
	s.want(s.end(h, driver.After{Keep: short}), nil)
	return func() { s.wantHeld(second) }
}

func completeBesideShorterHold(s *suite, h driver.Hold) (check func()) {
	h.Fingerprint = "print"
	h.Fence = s.acquire(h).Fence
	second := beside(h, short)
	if !s.acquireIfSupported(second) {
		return nil
	}
	s.want(s.end(h, driver.After{Keep: long, Result: []byte("result")}), nil)
	if second.Join != "" {
		_, _ = s.try(beside(second, short)) // granted or not, it must leave the completion alone
	}
	return func() { s.wantCompleted(h, []byte("result")) }
}

func completeForLonger(s *suite, h driver.Hold) (check func()) {
	began := time.Now()
	_, ok := s.acquireShortAndAnother(h, short+short/10)
	if !ok || !s.wasInTime(s.end(h, driver.After{Keep: long}), began) {
		return nil
	}
	return func() { s.wantCompleted(h, nil) }
}

// completeTwice checks that the key stays completed for the first After.Keep.
func completeTwice(s *suite, h driver.Hold) (check func()) {
	if h.Kind == driver.Exclusive { // a joined hold never completes the key
		return nil
	}

	second := beside(h, long)
	s.acquire(h)
	s.acquire(second)
	s.want(s.end(h, driver.After{Keep: long}), nil)
	s.want(s.end(second, driver.After{Keep: short}), nil)
	return func() { s.wantCompleted(h, nil) }
}

// acquireShortAndAnother acquires h with a short TTL, and a second hold beside it. It reports false
// if the backend does not support that, or if h expired before it could be joined.
func (s *suite) acquireShortAndAnother(h driver.Hold, ttl time.Duration) (second driver.Hold, ok bool) {
	s.Helper()
	began := time.Now()
	h.Fence = s.acquire(withTTL(h, short)).Fence
	second = beside(h, ttl)
	_, err := s.try(second)
	return second, !errors.Is(err, driver.ErrInvalidOption) && s.wasInTime(err, began)
}

// wasInTime reports whether a call that needs a short hold has succeeded. The call may fail only
// because the hold has expired, as it can on a busy machine.
func (s *suite) wasInTime(err error, acquired time.Time) bool {
	s.Helper()
	if errors.Is(err, driver.ErrLost) && time.Since(acquired) >= short*9/10 {
		return false
	}
	s.want(err, nil)
	return true
}
