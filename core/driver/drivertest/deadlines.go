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
		{"after another hold has ended", releaseOneOfThree},
		{"beside a shorter completion", completeBesideLongerHold},
		{"completed beside a shorter hold", completeBesideShorterHold},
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

	time.Sleep(short * 3 / 2)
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
	err := s.extend(h)
	if isTooLate(err, began) {
		return nil
	}
	s.want(err, nil)
	return func() { s.wantHeld(h) }
}

// repeatAfterExtend lets a copy of the Acquire arrive late. It must not undo the Extend.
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
	began := time.Now()
	h.Fence = s.acquire(withTTL(h, short)).Fence
	second := beside(h, long)
	_, err := s.try(second)
	if errors.Is(err, driver.ErrInvalidOption) || isTooLate(err, began) {
		return nil
	}
	s.want(err, nil)
	return func() { s.wantHeld(second) }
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
	if !s.acquireIfSupported(beside(h, short)) {
		return nil
	}
	s.want(s.end(h, driver.After{Keep: long, Result: []byte("result")}), nil)
	return func() { s.wantCompleted(h, []byte("result")) }
}

// isTooLate reports whether a call failed because a short hold had already expired, as it may on a
// busy machine.
func isTooLate(err error, acquired time.Time) bool {
	return errors.Is(err, driver.ErrLost) && time.Since(acquired) >= short*9/10
}
