package drivertest

import (
	"errors"
	"sync"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// These tests make the calls of a transfer. They need nothing but Join, and are skipped without it.

// park replaces a new hold by a parked one, as Lease.Transfer does.
func (s *suite) park(name string, ttl time.Duration) driver.Hold {
	s.Helper()
	first, parked := withTTL(s.hold(name), ttl), withTTL(s.hold(name), ttl)
	first.Fence = s.acquire(first).Fence
	parked.Join, parked.Fence, parked.Parked = first.Owner, first.Fence, true
	_, err := s.try(parked)
	s.skipUnsupported(err)
	s.want(err, nil)
	s.release(first)
	return parked
}

// resuming returns a hold that joins parked, as Locks.Resume does.
func (s *suite) resuming(parked driver.Hold) driver.Hold {
	h := s.hold(parked.Key.Name)
	h.Join, h.Resumed = parked.Owner, true
	return h
}

func parkedOneRelease(s *suite) {
	parked := s.park("k", long)
	s.refused(s.hold("k"))

	workers := make([]driver.Hold, 4)
	for i := range workers {
		workers[i] = s.resuming(parked)
		if _, err := s.try(workers[i]); err != nil {
			s.Skipf("Resume needs a Join without the fencing token of the joined hold: %v", err)
		}
	}

	results := make([]error, len(workers))
	var all sync.WaitGroup
	for i := range results {
		all.Go(func() { results[i] = s.end(parked, driver.After{}) })
	}
	all.Wait()
	winners := 0
	for _, err := range results {
		if err == nil {
			winners++
		} else if !errors.Is(err, driver.ErrLost) {
			s.Error(err)
		}
	}
	if winners != 1 {
		s.Errorf("%d releases of one parked hold succeeded", winners)
	}

	s.release(workers[1:]...)
	s.refused(s.hold("k"))
	s.want(s.extend(workers[0]), nil)
	s.release(workers[0])
	_, err := s.try(s.resuming(parked))
	s.want(err, driver.ErrLost)
	s.release(s.held("k"))
}

func parkedExpires(s *suite) {
	parked := s.park("k", 3*short)
	next := s.hold("k")
	s.pollUntilGranted(next)
	_, err := s.try(s.resuming(parked))
	s.want(err, driver.ErrLost)
	s.want(s.end(parked, driver.After{}), driver.ErrLost)
	s.release(next)
}
