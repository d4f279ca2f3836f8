package drivertest

import (
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

func readersShare(s *suite) {
	s.needs(s.shared("k"))
	one, two := s.shared("k"), s.shared("k")
	s.acquire(one)
	s.acquire(two)
	s.refused(s.hold("k"))
	s.release(one)
	s.want(s.end(one, driver.After{}), driver.ErrTaken)
	s.want(s.extend(one), driver.ErrTaken)
	s.refused(s.hold("k"))
	s.release(two)
	writer := s.held("k")
	s.refused(s.shared("k"))
	s.release(writer)
}

func waitingWriter(s *suite) {
	s.needs(s.shared("k"))
	reader, writer, late := s.shared("k"), waiting(s.hold("k")), waiting(s.shared("k"))
	s.acquire(reader)
	s.refused(writer)
	s.refused(s.shared("k"))
	s.refused(late)
	s.want(s.extend(reader), nil)
	s.release(reader)
	s.refused(late)
	s.acquire(writer)
	s.refused(late)
	s.release(writer)
	s.acquire(late)

	writer = waiting(s.hold("k"))
	s.refused(writer)
	s.refused(s.shared("k"))
	restored := s.shared("k")
	restored.Fence = 1 // already granted by another backend
	s.acquire(restored)
	s.want(s.end(writer, driver.After{}), driver.ErrTaken) // it gives up
	next := s.shared("k")
	s.acquire(next)
	s.release(late, next, restored)
}

func limitIsExact(s *suite) {
	s.needs(s.limited("k", 3))
	holds := []driver.Hold{s.limited("k", 3), s.limited("k", 3), s.limited("k", 3)}
	for _, h := range holds {
		s.acquire(h)
	}
	s.repeatAcquire(holds[1])
	s.refused(s.limited("k", 3))
	s.refused(s.limited("k", 1))
	s.release(holds[0])
	s.want(s.end(holds[0], driver.After{}), driver.ErrTaken)
	s.refused(s.limited("k", 2)) // each caller's own limit applies
	s.acquire(holds[0])
	s.refused(s.limited("k", 3))
	s.release(holds...)
}

func kindsExclude(s *suite) {
	kinds := map[string]driver.Hold{"exclusive": s.hold("k"), "shared": s.shared("k"), "limited": s.limited("k", 3)}
	s.needs(kinds["shared"])
	s.needs(kinds["limited"])
	for name, h := range kinds {
		s.acquire(h)
		for other, theirs := range kinds {
			if other != name {
				s.refused(theirs)
			}
		}
		s.release(h)
	}
}

func ownDeadlines(s *suite) {
	s.needs(s.shared("k"))
	var pairs [][2]driver.Hold
	for _, stays := range s.inEachMode("k") {
		if stays.Kind != driver.Exclusive {
			crashed := beside(stays, short)
			s.acquire(stays)
			s.acquire(crashed)
			pairs = append(pairs, [2]driver.Hold{stays, crashed})
		}
	}

	time.Sleep(short * 3 / 2)
	for _, pair := range pairs {
		stays, crashed := pair[0], pair[1]
		s.want(s.extend(crashed), driver.ErrTaken)
		s.want(s.extend(stays), nil)
		if busy := s.refused(s.hold(stays.Key.Name)); busy.RetryAfter <= long/2 {
			s.Errorf("beside a holder with %v left, the refusal says %v", long, busy.RetryAfter)
		}
		s.release(stays)
		s.release(s.held(stays.Key.Name))
	}
}

func completedBeside(s *suite) {
	s.needs(s.shared("k"))
	one, two := s.shared("k"), s.shared("k")
	s.acquire(one)
	s.acquire(two)
	s.want(s.end(one, driver.After{Keep: long, Result: []byte("result")}), nil)
	s.refused(s.shared("k"))
	s.want(s.extend(two), nil)
	s.release(two)
	if busy := s.refused(s.shared("k")); !busy.Completed || string(busy.Result) != "result" {
		s.Errorf("the refusal is %+v", busy)
	}
}

func fairOrder(s *suite) {
	s.needs(fair(s.hold("k")))
	holder := s.held("k")
	queue := []driver.Hold{fair(s.hold("k")), fair(s.hold("k")), fair(s.hold("k")), fair(s.hold("k"))}
	for i := range queue {
		for _, h := range queue[:i+1] { // a retry keeps the waiter's place
			s.refused(h)
		}
	}
	heartbeat := func(positions ...int) {
		s.Helper()
		for _, i := range positions {
			s.refused(queue[i])
		}
	}
	s.release(holder)
	heartbeat(3, 2, 1)
	s.acquire(queue[0])
	heartbeat(3, 2, 1)
	s.want(s.end(queue[1], driver.After{}), driver.ErrTaken) // it gives up
	s.release(queue[0])
	heartbeat(3)
	newcomer := fair(s.hold("k"))
	newcomer.Turn = "" // it may not wait
	s.refused(newcomer)
	s.acquire(queue[2])
	s.release(queue[2])
	s.acquire(queue[3])
	s.release(queue[3])
}

func fairDeadWaiter(s *suite) {
	s.needs(fair(s.hold("k")))
	holder, dead, live := s.held("k"), fair(s.hold("k")), fair(s.hold("k"))
	s.refused(dead)
	s.refused(live)
	lastHeartbeat := time.Now()
	s.refused(dead)
	s.release(holder)
	if took := s.pollUntilGranted(live); time.Since(lastHeartbeat) < 900*time.Millisecond || took > 3*time.Second {
		s.Errorf("it passed after %v, want about 1 s of silence", took)
	}
	s.release(live)
}

// fairPause pauses a waiter while the key is held. Nobody could pass it, so it keeps its place.
func fairPause(s *suite) {
	s.needs(fair(s.hold("k")))
	holder, first, second := s.held("k"), fair(s.hold("k")), fair(s.hold("k"))
	s.refused(first)
	for end := time.Now().Add(1500 * time.Millisecond); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		s.refused(second)
	}
	s.refused(first)
	s.release(holder)
	s.refused(second)
	s.acquire(first)
	s.release(first)
}

func join(s *suite) {
	outer, inner := s.hold("k"), s.hold("k")
	granted := s.acquire(outer)
	inner.Join, inner.Fence = outer.Owner, granted.Fence
	joined, err := s.try(inner)
	s.skipUnsupported(err)
	s.want(err, nil)
	if joined.Fence != granted.Fence {
		s.Errorf("fence %d, within a hold with %d", joined.Fence, granted.Fence)
	}
	s.release(outer)
	s.refused(s.hold("k"))
	s.want(s.extend(inner), nil)
	third := s.hold("k")
	third.Join, third.Fence = inner.Owner, granted.Fence // the hold outlives its first owner
	s.acquire(third)
	s.release(inner)
	s.refused(s.hold("k"))
	s.release(third)
	_, err = s.try(inner)
	s.want(err, driver.ErrGone)
	other := s.held("k")
	_, err = s.try(inner)
	s.want(err, driver.ErrTaken)
	s.release(other)
}

func replicas(s *suite) {
	h := s.hold("k")
	h.Replicas, h.ReplicaTimeout = 1, 100*time.Millisecond
	_, err := s.backend.Acquire(s.Context(), h)
	s.skipUnsupported(err)
	if err != nil {
		_ = s.end(h, driver.After{}) // as the engine does, because the hold may exist
	} else {
		s.release(h)
	}
	s.release(s.held("k"))
}
