package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/memory"
	"github.com/latchkit/latchkit/core/internal/redlock"
)

// server stores locks as Redis does. It can hang, lose data, refuse writes and have a skewed clock.
type server struct {
	name    string
	checker *checker

	mu      sync.Mutex
	store   *memory.Store
	links   []*link
	off     bool          // what is sent to it is lost
	hangs   chan struct{} // closed when it resumes and runs the queued requests; nil if it runs
	refuses bool          // it rejects every request

	// As a node of a RedLock.
	node       bool
	life       int
	enrolled   bool
	quarantine time.Time
}

func newServer(name string, ck *checker, node bool, rate float64) *server {
	s := &server{name: name, checker: ck, node: node, store: memory.New()}
	began := time.Now()
	s.store.Now = func() time.Time { return began.Add(time.Duration(float64(time.Since(began)) * rate)) }
	return s
}

func (s *server) link(from string, delay time.Duration, random *rand.Rand) *link {
	l := &link{name: from, server: s, delay: delay, rand: random, watches: map[*watch]bool{}}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.links = append(s.links, l)
	return l
}

func (s *server) set(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

// replace switches to a store that lacks some or all of the old one's data.
func (s *server) replace(store *memory.Store) {
	s.mu.Lock()
	s.store, s.enrolled = store, false
	s.life++
	links := s.links
	s.mu.Unlock()
	if !s.node { // the other nodes of a RedLock keep the data
		s.checker.mu.Lock()
		s.checker.truth.forgot = time.Now()
		s.checker.mu.Unlock()
	}
	for _, l := range links {
		l.reconnect()
	}
}

// memory returns what the server reports about itself as a RedLock node.
func (s *server) memory() redlock.Memory {
	s.mu.Lock()
	defer s.mu.Unlock()
	return redlock.Memory{Server: s.name, Epoch: fmt.Sprint(s.name, s.life), Enrolled: s.enrolled,
		Quarantine: max(0, time.Until(s.quarantine)), Clock: s.store.Now()}
}

// mayGrant returns an error if the server is a RedLock node that must not grant locks.
func (s *server) mayGrant() error {
	m := s.memory()
	switch {
	case !s.node:
		return nil
	case !m.Enrolled:
		return redlock.ErrForgot
	case m.Quarantine > 0:
		return &driver.QuarantineError{RetryAfter: m.Quarantine}
	}
	return nil
}

// link is one process's client and network path to a server. It implements driver.Backend.
type link struct {
	name   string
	server *server
	delay  time.Duration // the typical latency of a packet

	mu      sync.Mutex
	rand    *rand.Rand
	cut     bool    // partitioned
	dead    bool    // the process has died
	drops   float64 // the fraction of packets that are lost
	stalls  float64 // the fraction that take seconds
	watches map[*watch]bool
}

type watch struct {
	key  driver.Key
	wake func(turn string)
	stop func()
}

// delivery is what the network does to a request and its reply.
type delivery struct {
	requestDelay, replyDelay time.Duration
	lost, replyLost          bool
	duplicateDelay           time.Duration // the delay of a duplicate; 0 for none
}

func (l *link) set(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
}

func (l *link) planDelivery() delivery {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := delivery{requestDelay: l.packet(), replyDelay: l.packet()}
	if l.drops > 0 {
		f.lost, f.replyLost = l.rand.Float64() < l.drops, l.rand.Float64() < l.drops
		if l.rand.Float64() < l.drops/4 {
			f.duplicateDelay = time.Duration(l.rand.Float64() * l.rand.Float64() * float64(50*time.Second))
		}
	}
	if l.rand.Float64() < l.stalls {
		f.requestDelay += time.Duration(l.rand.Float64() * l.rand.Float64() * float64(20*time.Second))
	}
	if l.rand.Float64() < l.stalls {
		f.replyDelay += time.Duration(l.rand.Float64() * float64(3*time.Second))
	}
	f.lost = f.lost || l.cut || l.dead
	return f
}

// packet returns the latency of one packet. l.mu must be held.
func (l *link) packet() time.Duration {
	return l.delay/2 + time.Duration(l.rand.Float64()*l.rand.Float64()*float64(2*l.delay))
}

const sendLimit = 500 * time.Millisecond // the wait for a reply before the request is resent

var (
	errSilent  = errors.New("no reply")
	errRefused = errors.New("refused")
)

type reply[T any] struct {
	value T
	err   error
}

// roundTrip runs do on the server, and waits for at most driver.TripLimit. resent reports whether the
// request was resent, in which case an earlier copy may have been executed.
func roundTrip[T any](l *link, do func(*memory.Store) (T, error)) (value T, resent bool, err error) {
	over := time.Now().Add(driver.TripLimit - 10*time.Millisecond)
	replies := make(chan reply[T], 16)
	for ; ; resent = true {
		go send(l, l.planDelivery(), do, replies)
		timeout := time.NewTimer(min(sendLimit, time.Until(over)))
		select {
		case a := <-replies:
			timeout.Stop()
			return a.value, resent, a.err
		case <-timeout.C:
			if !time.Now().Before(over) {
				return value, resent, unavailable(errSilent)
			}
		}
	}
}

func unavailable(why error) error { return errors.Join(driver.ErrUnavailable, why) }

func send[T any](l *link, f delivery, do func(*memory.Store) (T, error), replies chan<- reply[T]) {
	time.Sleep(f.requestDelay)
	if f.lost {
		return
	}
	s := l.server
	s.mu.Lock()
	hangs := s.hangs
	s.mu.Unlock()
	if hangs != nil {
		<-hangs
		time.Sleep(f.replyDelay) // queued requests run in any order
	}
	s.mu.Lock()
	store, off, refuses := s.store, s.off, s.refuses
	s.mu.Unlock()
	var a reply[T]
	switch {
	case off:
		return
	case refuses:
		a.err = unavailable(errRefused)
	default:
		a.value, a.err = do(store)
	}
	if f.duplicateDelay > 0 {
		go send(l, delivery{requestDelay: f.duplicateDelay, replyLost: true}, do, replies)
	}
	if f.replyLost {
		return
	}
	time.Sleep(f.replyDelay)
	select {
	case replies <- a:
	default:
	}
}

func (l *link) Name() string { return "simulated" }

func (l *link) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	l.server.checker.onServerAttempt(h.Key.Name)
	grant, _, err := roundTrip(l, func(s *memory.Store) (driver.Grant, error) {
		grant, err := s.Acquire(ctx, h)
		if l.note(h.Key, "acquire %.4s, %v, turn %.4s: %v", h.Owner, h.Kind, h.Turn, err); err == nil {
			l.server.checker.onServerGrant(h.Owner)
			err = l.server.mayGrant()
		}
		return grant, err
	})
	return grant, err
}

// note adds an action of the server to the history.
func (l *link) note(key driver.Key, format string, args ...any) {
	l.server.checker.mu.Lock()
	defer l.server.checker.mu.Unlock()
	l.server.checker.note(key.Name, "    "+l.server.name+", "+l.name+": "+format, args...)
}

func (l *link) Extend(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	grant, _, err := roundTrip(l, func(s *memory.Store) (driver.Grant, error) {
		grant, err := s.Extend(ctx, h)
		l.note(h.Key, "extend %.4s: %v", h.Owner, err)
		return grant, err
	})
	return grant, err
}

func (l *link) Release(ctx context.Context, h driver.Hold, after driver.After) (others bool, err error) {
	others, resent, err := roundTrip(l, func(s *memory.Store) (bool, error) {
		others, err := s.Release(ctx, h, after)
		l.note(h.Key, "release %.4s, turn %.4s: %v, others %v", h.Owner, h.Turn, err, others)
		if err == nil && !l.server.node {
			l.server.checker.onServerRelease(h.Key.Name, h.Owner)
		}
		if err == nil && h.Parked {
			l.server.checker.onServerUnpark(h.Join)
		}
		return others, err
	})
	if resent && errors.Is(err, driver.ErrLost) {
		err = nil // an earlier one has ended it
		if h.Parked {
			err = driver.ErrInconclusive // or another worker has
		}
	}
	return others, err
}

func (l *link) Inspect(ctx context.Context, key driver.Key) (driver.Info, error) {
	info, _, err := roundTrip(l, func(s *memory.Store) (driver.Info, error) { return s.Inspect(ctx, key) })
	return info, err
}

func (l *link) ForceRelease(ctx context.Context, key driver.Key) error {
	_, _, err := roundTrip(l, func(s *memory.Store) (struct{}, error) {
		l.server.checker.onServerForce(ctx, key.Name)
		return struct{}{}, s.ForceRelease(ctx, key)
	})
	return err
}

func (l *link) Watch(key driver.Key, wake func(turn string)) (stop func()) {
	w := &watch{key: key, wake: wake}
	l.mu.Lock()
	l.watches[w] = true
	l.mu.Unlock()
	go l.subscribe(w)
	return func() {
		l.mu.Lock()
		delete(l.watches, w)
		stop := w.stop
		w.stop = nil
		l.mu.Unlock()
		if stop != nil {
			stop()
		}
	}
}

// subscribe delivers the server's wake-ups to w. They arrive in order, and some may be lost.
func (l *link) subscribe(w *watch) {
	f := l.planDelivery()
	time.Sleep(f.requestDelay)
	l.server.mu.Lock()
	store := l.server.store
	l.server.mu.Unlock()
	stop := store.Watch(w.key, func(turn string) {
		l.note(w.key, "wakes %.4s", turn)
		if f := l.planDelivery(); !f.lost && !f.replyLost {
			time.AfterFunc(l.delay, func() { w.wake(turn) })
		}
	})
	l.mu.Lock()
	gone := !l.watches[w]
	if !gone {
		stop, w.stop = w.stop, stop
	}
	l.mu.Unlock()
	if stop != nil {
		stop()
	}
}

// reconnect subscribes again after the server has changed.
func (l *link) reconnect() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for w := range l.watches {
		go l.subscribe(w)
	}
}

func (l *link) Close() error { return nil }

// Recall implements redlock.Node.
func (l *link) Recall(context.Context) (redlock.Memory, error) {
	m, _, err := roundTrip(l, func(*memory.Store) (redlock.Memory, error) { return l.server.memory(), nil })
	return m, err
}

// Enrol implements redlock.Node.
func (l *link) Enrol(_ context.Context, seen redlock.Memory, quarantine time.Duration) error {
	_, _, err := roundTrip(l, func(*memory.Store) (struct{}, error) {
		if m := l.server.memory(); !m.Enrolled && m.Epoch == seen.Epoch {
			l.server.mu.Lock()
			l.server.enrolled, l.server.quarantine = true, time.Now().Add(quarantine)
			l.server.mu.Unlock()
		}
		return struct{}{}, nil
	})
	return err
}
