package fallback_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// fault is the way in which a server fails.
type fault int

const (
	none         fault = iota
	down               // it refuses connections
	hung               // it does not reply, and executes what it was sent when it resumes
	full               // it refuses new locks, and frees old ones
	losesReplies       // it executes everything, and its replies are lost
	denied             // it refuses everything for lack of permissions
	slow               // its replies are slow
	migrating          // the slot is migrating
	quarantined        // it may have lost locks, and grants none
	wrongType          // the key holds something that is not a lock
	panics             // the client panics
)

const slowReply = 500 * time.Millisecond

// store is an in-memory backend whose servers can be given faults.
type store struct {
	mu      sync.Mutex
	memory  core.Backend
	faults  map[string]fault // by node or key
	late    []func()         // what a hung server was sent
	calls   int
	sharded func(name string) string
}

func newStore() *store { return &store{memory: core.Local(), faults: map[string]fault{}} }

// set gives node a fault; "" is the only node, or all of them.
func (s *store) set(node string, f fault) {
	s.mu.Lock()
	s.faults[node] = f
	var late []func()
	if f == none {
		late, s.late = s.late, nil
	}
	s.mu.Unlock()
	for _, do := range late {
		do()
	}
}

// restart makes the server lose its data.
func (s *store) restart() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.memory, s.late = core.Local(), nil
}

func (s *store) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.calls
}

// callServer calls do, or fails as the server of key does. takes is set for a call that takes a lock.
func callServer[T any](s *store, key driver.Key, takes bool, do func(memory core.Backend) (T, error)) (reply T, err error) {
	s.mu.Lock()
	s.calls++
	memory, f := s.memory, max(s.faults[""], s.faults[s.node(key)], s.faults[key.Name])
	if f == hung {
		s.late = append(s.late, func() { _, _ = do(memory) })
	}
	s.mu.Unlock()
	switch {
	case f == down, f == full && takes:
		return reply, fmt.Errorf("%w: fault %d", driver.ErrUnsent, f)
	case f == migrating:
		return reply, driver.Inconclusive(fmt.Errorf("%w: the slot is migrating", driver.ErrUnsent))
	case f == quarantined && takes:
		return reply, &driver.QuarantineError{RetryAfter: time.Minute}
	case f == panics:
		panic("the client has a bug")
	case f == denied:
		return reply, driver.ErrDenied
	case f == wrongType:
		return reply, driver.ErrConflict
	case f == hung:
		time.Sleep(driver.TripLimit - 10*time.Millisecond)
		return reply, fmt.Errorf("%w: no reply", driver.ErrUnavailable)
	}
	reply, err = do(memory)
	if f == slow {
		time.Sleep(slowReply)
	}
	if f == losesReplies {
		var none T
		return none, fmt.Errorf("%w: the reply was lost", driver.ErrUnavailable)
	}
	return reply, err
}

func (s *store) node(key driver.Key) string {
	if s.sharded == nil {
		return ""
	}
	return s.sharded(key.Name)
}

func (s *store) Name() string { return "redis" }
func (s *store) Close() error { return nil }

func (s *store) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if h.TTL <= 0 {
		return driver.Grant{}, fmt.Errorf("%w: invalid expire time", driver.ErrUnavailable) // as Redis has it
	}
	replicas := h.Replicas
	h.Replicas = 0
	grant, err := callServer(s, h.Key, true, func(m core.Backend) (driver.Grant, error) { return m.Acquire(ctx, h) })
	if err == nil && replicas > 0 {
		return driver.Grant{}, fmt.Errorf("%w: its only replica is dead", driver.ErrUnavailable)
	}
	return grant, err
}

func (s *store) Extend(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	return callServer(s, h.Key, false, func(m core.Backend) (driver.Grant, error) { return m.Extend(ctx, h) })
}

func (s *store) Release(ctx context.Context, h driver.Hold, after driver.After) (others bool, err error) {
	return callServer(s, h.Key, false, func(m core.Backend) (bool, error) { return m.Release(ctx, h, after) })
}

func (s *store) Watch(key driver.Key, wake func(turn string)) (stop func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.memory.Watch(key, wake)
}

func (s *store) Inspect(ctx context.Context, key driver.Key) (driver.Info, error) {
	return callServer(s, key, false, func(m core.Backend) (driver.Info, error) { return m.(driver.Inspector).Inspect(ctx, key) })
}

func (s *store) ForceRelease(ctx context.Context, key driver.Key) error {
	_, err := callServer(s, key, false, func(m core.Backend) (any, error) { return nil, m.(driver.Inspector).ForceRelease(ctx, key) })
	return err
}

// cluster is a store with several nodes. A key is on the node named by its first letter.
type cluster struct{ *store }

func newCluster() cluster {
	s := newStore()
	s.sharded = func(name string) string { return name[:1] }
	return cluster{s}
}

func (c cluster) Node(key driver.Key) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.node(key)
}

// delayedAcquireCluster is a cluster whose Acquire calls arrive after a short delay.
type delayedAcquireCluster struct{ cluster }

func (d delayedAcquireCluster) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	time.Sleep(20 * time.Millisecond)
	return d.cluster.Acquire(ctx, h)
}

// lateAcquireStore is a store whose first Acquire fails, and reaches the server much later.
type lateAcquireStore struct {
	*store
	once sync.Once
}

func (b *lateAcquireStore) Acquire(ctx context.Context, h driver.Hold) (grant driver.Grant, err error) {
	b.once.Do(func() {
		time.AfterFunc(8*time.Second, func() { _, _ = b.store.Acquire(ctx, h) })
		err = driver.ErrUnavailable
	})
	if err != nil {
		return grant, err
	}
	return b.store.Acquire(ctx, h)
}

// smallResultStore is a store that never accepts a large result.
type smallResultStore struct{ *store }

func (p smallResultStore) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	if len(after.Result) > 1<<20 {
		return false, fmt.Errorf("%w: connection reset by peer", driver.ErrUnavailable)
	}
	return p.store.Release(ctx, h, after)
}

// completionHangsStore is a store that hangs on every completion.
type completionHangsStore struct {
	*store
	hangs atomic.Bool
}

func (r *completionHangsStore) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	if after.Keep > 0 && r.hangs.Load() {
		time.Sleep(driver.TripLimit)
		return false, driver.ErrUnavailable
	}
	return r.store.Release(ctx, h, after)
}

// lostReplyStore is a store that executes each owner's first Acquire of "k" and loses the reply. Releases
// arrive after a short delay.
type lostReplyStore struct {
	*store
	requested map[string]bool
}

func (l lostReplyStore) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	grant, err := l.store.Acquire(ctx, h)
	if err == nil && h.Key.Name == "k" && !l.requested[h.Owner] {
		l.requested[h.Owner] = true
		return driver.Grant{}, driver.ErrUnavailable
	}
	return grant, err
}

func (l lostReplyStore) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	time.Sleep(100 * time.Millisecond)
	return l.store.Release(ctx, h, after)
}

// slowReleaseStore is a store whose releases arrive after a delay.
type slowReleaseStore struct {
	*store
	delay time.Duration
}

func (s slowReleaseStore) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	time.Sleep(s.delay)
	return s.store.Release(ctx, h, after)
}

// redialingStore is a store whose client dials for some time before it reports that the server is down.
type redialingStore struct {
	*store
	dialTime time.Duration
}

func (s redialingStore) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	grant, err := s.store.Acquire(ctx, h)
	if errors.Is(err, driver.ErrUnsent) {
		time.Sleep(s.dialTime)
		err = fmt.Errorf("%w: %w", err, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED})
	}
	return grant, err
}

// droppingStore is a store whose host drops packets while it is down. A dial then times out, and
// nothing was sent.
type droppingStore struct{ *store }

func (s droppingStore) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	grant, err := s.store.Acquire(ctx, h)
	if errors.Is(err, driver.ErrUnsent) {
		time.Sleep(driver.TripLimit - 200*time.Millisecond)
		err = fmt.Errorf("%w: %w", err, &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded})
	}
	return grant, err
}

// noWakeUpStore is a store whose subscriptions never start, like those of a hung server.
type noWakeUpStore struct{ *store }

func (noWakeUpStore) Watch(driver.Key, func(turn string)) (stop func()) { return func() {} }

// maxTTLStore is a store that rejects long TTLs without calling its server, as a RedLock does.
type maxTTLStore struct{ *store }

const maxStoreTTL = 900 * time.Millisecond

func (b maxTTLStore) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if h.TTL > maxStoreTTL {
		return driver.Grant{}, driver.ErrInvalidOption
	}
	return b.store.Acquire(ctx, h)
}

// noForceStore is a store that denies ForceRelease.
type noForceStore struct{ *store }

func (noForceStore) ForceRelease(context.Context, driver.Key) error { return driver.ErrDenied }

// failedReleaseStore is a store that does not reply to the first release.
type failedReleaseStore struct {
	*store
	released atomic.Bool
}

func (d *failedReleaseStore) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	if !d.released.Swap(true) {
		return false, driver.ErrUnavailable
	}
	return d.store.Release(ctx, h, after)
}
