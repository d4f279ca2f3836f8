package drivertest

import (
	"fmt"
	"strings"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

func inspect(s *suite) {
	inspector := s.inspector()
	inspectKey := func(name string) driver.Info {
		s.Helper()
		info, err := inspector.Inspect(s.Context(), s.hold(name).Key)
		s.want(err, nil)
		if info.Key != name || info.Backend != s.backend.Name() || info.Foreign {
			s.Errorf("inspect of %q: %+v", name, info)
		}
		return info
	}
	for name, h := range map[string]driver.Hold{"exclusive": s.hold("exclusive"), "shared": s.shared("shared"), "limited": s.limited("limited", 2)} {
		if s.unsupported(h) != nil {
			continue
		}
		h.Label, h.Note = `a "label"; with, all: kinds|of\signs`, "note"
		grant := s.acquire(h)
		next := s.hold(name)
		next.Label, next.Note = h.Label+" too", "another note"
		s.refused(waiting(next))
		info := inspectKey(name)
		if !info.Held || info.Completed || info.Kind != h.Kind || info.Waiters == 0 || len(info.Holders) != 1 {
			s.Fatalf("inspect of %s: %+v", name, info)
		}
		if holder := info.Holders[0]; holder.Label != h.Label || holder.Note != h.Note || holder.Since.Sub(h.Since).Abs() > time.Second ||
			holder.Remaining <= long/2 || holder.Remaining > long || holder.Fence != 0 && holder.Fence != grant.Fence {
			s.Errorf("the holder is %+v", holder)
		}
		if info.Waiters > 0 && (len(info.Line) != 1 || info.Line[0].Label != next.Label || info.Line[0].Note != next.Note ||
			info.Line[0].Since.Sub(next.Since).Abs() > time.Second) {
			s.Errorf("%d wait: %+v", info.Waiters, info.Line)
		}
		if text := fmt.Sprintf("%+v", info); strings.Contains(text, h.Owner) || strings.Contains(text, next.Owner) {
			s.Error("Inspect returns an owner token")
		}
		s.want(s.end(h, driver.After{Keep: long, Result: []byte("result")}), nil)
		info = inspectKey(name)
		if info.Held || !info.Completed || info.Answer != len("result") || len(info.Holders) != 1 || info.Holders[0].Label != h.Label ||
			strings.Contains(fmt.Sprintf("%+v", info), "result") {
			s.Errorf("inspect of what is completed: %+v", info)
		}
	}
	holder, next := s.held("line"), waiting(s.hold("line"))
	s.refused(next)
	s.release(holder)
	s.acquire(next)
	if info := inspectKey("line"); info.Waiters > 0 || len(info.Line) > 0 {
		s.Errorf("%d wait, although the last of them has the key: %+v", info.Waiters, info.Line)
	}
	if info := inspectKey("free"); info.Held || info.Completed || len(info.Holders) > 0 {
		s.Errorf("inspect of a free key: %+v", info)
	}
}

func inspectWaiters(s *suite) {
	inspector := s.inspector()
	s.needs(fair(s.hold("k"))) // otherwise the backend has no wait queue
	s.held("k")
	const waiters = driver.MostInLine + 2
	for i := range waiters {
		h := s.hold("k")
		h.Label = fmt.Sprint(i)
		s.refused(waiting(h))
	}
	info, err := inspector.Inspect(s.Context(), s.hold("k").Key)
	s.want(err, nil)
	if info.Waiters != waiters || len(info.Line) != driver.MostInLine {
		s.Fatalf("%d wait: %+v", info.Waiters, info.Line)
	}
	for i, waiter := range info.Line {
		if waiter.Label != fmt.Sprint(i) {
			s.Errorf("waiter %d is %+v", i, waiter)
		}
	}
}

func forceRelease(s *suite) {
	inspector := s.inspector()
	key := s.hold("k").Key
	s.want(inspector.ForceRelease(s.Context(), key), nil)
	for _, h := range []driver.Hold{s.hold("k"), s.shared("k"), s.limited("k", 2)} {
		if s.unsupported(h) != nil {
			continue
		}
		s.acquire(h)
		s.want(inspector.ForceRelease(s.Context(), key), nil)
		s.want(s.extend(h), driver.ErrGone)
		next := s.held("k")
		s.want(s.end(h, driver.After{}), driver.ErrTaken)
		s.want(s.end(next, driver.After{Keep: long, Result: []byte("result")}), nil)
		s.want(inspector.ForceRelease(s.Context(), key), nil)
	}
	s.release(s.held("k"))
}
