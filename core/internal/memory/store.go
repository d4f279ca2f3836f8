// Package memory is the backend behind core.Local: locks in the memory of this process.
package memory

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/schedule"
)

// Store is a [driver.Backend] and a [driver.Inspector]. Engines over the same Store exclude each
// other.
type Store struct {
	// Now is the store's clock. Tests may replace it before the first call.
	Now func() time.Time

	mu       sync.Mutex
	locks    map[string]*lock                // the keys that have a holder, a waiter or a completion
	fence    int64                           // the greatest token that was granted or reported
	expiries *schedule.Schedule[*lock]       // when to check each lock for expired claims
	watchers map[string][]*func(turn string) // the slices are replaced, never modified
}

// New returns an empty store that uses the clock of this process.
func New() *Store {
	s := &Store{Now: time.Now, locks: map[string]*lock{}, watchers: map[string][]*func(string){}}
	s.expiries = schedule.New[*lock](func() time.Time { return s.Now() }, s.sweep)
	return s
}

// Copy returns a store with the data of s and no watchers, like a replica that is promoted later.
func (s *Store) Copy() *Store {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := New()
	c.mu.Lock()
	defer c.mu.Unlock()

	c.Now, c.fence = s.Now, s.fence
	for name, l := range s.locks {
		c.locks[name] = l.clone()
		c.saveLocked(c.locks[name])
	}
	return c
}

// Name implements [driver.Backend].
func (*Store) Name() string { return "local" }

// Close implements [driver.Backend].
func (*Store) Close() error { return nil }

// Acquire implements [driver.Backend].
func (s *Store) Acquire(_ context.Context, h driver.Hold) (driver.Grant, error) {
	if h.Replicas > 0 {
		return driver.Grant{}, driver.Invalid("WithReplicas", h.Replicas, "0, because a lock in memory has no replicas")
	}

	s.mu.Lock()
	l, now := s.loadLocked(h.Key)
	fence, err := s.grantLocked(l, h, now)
	if err != nil {
		s.saveAndUnlock(l, now, false)
		return driver.Grant{}, err
	}

	// Several permits may have become free, and every release has named the same waiter. So that
	// waiter passes the wake-up on.
	permitsLeft := h.Kind == driver.Limited && l.holders.len() < h.Limit
	wasQueued := l.dequeue(h.Turn)
	s.saveAndUnlock(l, now, wasQueued && permitsLeft && l.waiters() > 0)
	return driver.Grant{Fence: fence, Ahead: fence > now.UnixMicro()}, nil
}

// grantLocked makes h a holder and returns its token. If h is refused and waits, it is queued.
func (s *Store) grantLocked(l *lock, h driver.Hold, now time.Time) (fence int64, err error) {
	switch holder := l.holders.find(h.Owner); {
	case holder != nil: // a retry
		l.extend(holder, h, now)
		return holder.Fence, nil
	case h.Join != "":
		joined := l.holders.find(h.Join)
		if joined == nil {
			return 0, l.lossError()
		}
		h.Fence = max(h.Fence, joined.Fence)
	case !l.admits(h, now):
		if h.Turn != "" {
			l.enqueue(h, now.Add(waiterTimeout))
		}
		return 0, l.refusal(h, now)
	default:
		// Tokens follow the clock, so that they also grow across restarts.
		s.fence = max(s.fence+1, now.UnixMicro())
		h.Fence = s.fence
	}

	l.addHolder(h, now.Add(h.TTL))
	return h.Fence, nil
}

// Extend implements [driver.Backend].
func (s *Store) Extend(_ context.Context, h driver.Hold) (driver.Grant, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l, now := s.loadLocked(h.Key)
	defer s.saveLocked(l)

	s.fence = max(s.fence, h.Fence)
	holder := l.holders.find(h.Owner)
	if holder == nil {
		return driver.Grant{}, l.lossError()
	}
	l.extend(holder, h, now)
	return driver.Grant{Fence: holder.Fence}, nil
}

// Release implements [driver.Backend].
func (s *Store) Release(_ context.Context, h driver.Hold, after driver.After) (others bool, err error) {
	s.mu.Lock()
	l, now := s.loadLocked(h.Key)
	s.fence = max(s.fence, h.Fence)

	wasQueued := l.dequeue(h.Turn)
	changed, err := l.release(h, after, now)
	others = l.waiters() > 0

	// A holder that leaves wakes the waiters even if a joined one stays, because that may expire sooner.
	letsOthersPass := wasQueued && !l.isHeldExclusively()
	s.saveAndUnlock(l, now, changed || letsOthersPass)
	return others, err
}

// Inspect implements [driver.Inspector].
func (s *Store) Inspect(_ context.Context, key driver.Key) (driver.Info, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l, now := s.loadLocked(key)
	defer s.saveLocked(l)

	info := driver.Info{Key: key.Name, Backend: s.Name()}
	l.describe(&info, now)
	return info, nil
}

// ForceRelease implements [driver.Inspector].
func (s *Store) ForceRelease(_ context.Context, key driver.Key) error {
	s.mu.Lock()
	l, now := s.loadLocked(key)
	l.holders, l.done = claimSet{}, nil
	s.saveAndUnlock(l, now, true)
	return nil
}

// Watch implements [driver.Backend].
func (s *Store) Watch(key driver.Key, wake func(turn string)) (stop func()) {
	name := key.String()
	s.mu.Lock()
	defer s.mu.Unlock()

	s.watchers[name] = append(slices.Clip(s.watchers[name]), &wake)
	go wake("") // the caller may hold a mutex that wake needs

	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		rest := slices.DeleteFunc(slices.Clone(s.watchers[name]), func(other *func(string)) bool { return other == &wake })
		if s.watchers[name] = rest; len(rest) == 0 {
			delete(s.watchers, name)
		}
	}
}

// loadLocked returns the current state of key. The caller must save it before it unlocks s.mu.
func (s *Store) loadLocked(key driver.Key) (*lock, time.Time) {
	now := s.Now()
	l := s.locks[key.Prefix+key.Name]
	if l == nil {
		l = &lock{name: key.String()}
		s.locks[l.name] = l
	}
	l.dropExpired(now)
	return l, now
}

// saveLocked deletes l if it is empty, and otherwise schedules its next check for expired claims.
func (s *Store) saveLocked(l *lock) {
	switch {
	case l.done != nil:
		s.expiries.Set(l, l.done.deadline)
	case l.holders.len() > 0:
		s.expiries.Set(l, l.holders.first(earliestFirst).deadline)
	case l.waiters() > 0:
		s.expiries.Set(l, l.queue.first(earliestFirst).deadline)
	default:
		delete(s.locks, l.name)
		s.expiries.Remove(l)
	}
}

// saveAndUnlock saves l and unlocks s.mu. If l has changed so that a waiter can proceed, it then
// wakes the watchers.
func (s *Store) saveAndUnlock(l *lock, now time.Time, changed bool) {
	var watchers []*func(string)
	var turn string
	if changed {
		turn, watchers = l.nextTurn(now), s.watchers[l.name]
	}

	s.saveLocked(l)
	s.mu.Unlock()

	for _, wake := range watchers {
		(*wake)(turn)
	}
}

// sweep frees the memory of expired locks that nobody requests again.
func (s *Store) sweep() {
	s.mu.Lock()
	defer s.mu.Unlock()

	for l, ok := s.expiries.Next(); ok; l, ok = s.expiries.Next() {
		l.dropExpired(s.Now())
		s.saveLocked(l)
	}
	if len(s.locks) == 0 {
		s.locks = map[string]*lock{} // a map never shrinks
	}
}
