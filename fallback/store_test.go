package fallback_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// fault is what ails a server.
type fault int

const (
	none        fault = iota
	down              // it refuses connections
	hung              // it answers nothing, and carries out what it was sent when it goes on
	full              // it refuses new locks, and frees old ones
	deafened          // it carries out everything, and its answers are lost
	denied            // it refuses everything for lack of rights
	slow              // its answers take their time
	moves             // the slot is on its way to another node
	quarantined       // it may have forgotten locks, and grants none
	misused           // what stands at the key is no lock
)

const slowness = 500 * time.Millisecond

// store is a store in memory whose servers have faults.
type store struct {
	mu      sync.Mutex
	memory  core.Backend
	faults  map[string]fault // by node or key
	late    []func()         // what a hung server was sent
	trips   int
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

// restart has the server forget everything.
func (s *store) restart() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.memory, s.late = core.Local(), nil
}

func (s *store) count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.trips
}

// reach carries out do, or fails as the server of key does.
func reach[T any](s *store, key driver.Key, takes bool, do func(memory core.Backend) (T, error)) (answer T, err error) {
	s.mu.Lock()
	s.trips++
	memory, f := s.memory, max(s.faults[""], s.faults[s.node(key)], s.faults[key.Name])
	if f == hung {
		s.late = append(s.late, func() { _, _ = do(memory) })
	}
	s.mu.Unlock()
	switch {
	case f == down, f == full && takes:
		return answer, fmt.Errorf("%w: fault %d", driver.ErrUnsent, f)
	case f == moves:
		return answer, fmt.Errorf("%w: TRYAGAIN Multiple keys request during rehashing of slot", driver.ErrUnsent)
	case f == quarantined && takes:
		return answer, &driver.QuarantineError{RetryAfter: time.Minute}
	case f == denied:
		return answer, driver.ErrDenied
	case f == misused:
		return answer, driver.ErrConflict
	case f == hung:
		time.Sleep(driver.TripLimit - 10*time.Millisecond)
		return answer, fmt.Errorf("%w: no answer", driver.ErrUnavailable)
	}
	answer, err = do(memory)
	if f == slow {
		time.Sleep(slowness)
	}
	if f == deafened {
		var none T
		return none, fmt.Errorf("%w: the answer was lost", driver.ErrUnavailable)
	}
	return answer, err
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
	grant, err := reach(s, h.Key, true, func(m core.Backend) (driver.Grant, error) { return m.Acquire(ctx, h) })
	if err == nil && replicas > 0 {
		return driver.Grant{}, fmt.Errorf("%w: its only replica is dead", driver.ErrUnavailable)
	}
	return grant, err
}

func (s *store) Extend(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	return reach(s, h.Key, false, func(m core.Backend) (driver.Grant, error) { return m.Extend(ctx, h) })
}

func (s *store) Release(ctx context.Context, h driver.Hold, after driver.After) (others bool, err error) {
	return reach(s, h.Key, false, func(m core.Backend) (bool, error) { return m.Release(ctx, h, after) })
}

func (s *store) Watch(key driver.Key, wake func(turn string)) (stop func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.memory.Watch(key, wake)
}

func (s *store) Inspect(ctx context.Context, key driver.Key) (driver.Info, error) {
	return reach(s, key, false, func(m core.Backend) (driver.Info, error) { return m.(driver.Inspector).Inspect(ctx, key) })
}

func (s *store) ForceRelease(ctx context.Context, key driver.Key) error {
	_, err := reach(s, key, false, func(m core.Backend) (any, error) { return nil, m.(driver.Inspector).ForceRelease(ctx, key) })
	return err
}

// cluster is a store with several nodes: a key is on that of its first letter.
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

// distant is a cluster whose Acquires are on their way for a moment before they arrive.
type distant struct{ cluster }

func (d distant) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	time.Sleep(20 * time.Millisecond)
	return d.cluster.Acquire(ctx, h)
}

// belated is a store whose first question is given up, and arrives long after that.
type belated struct {
	*store
	once sync.Once
}

func (b *belated) Acquire(ctx context.Context, h driver.Hold) (grant driver.Grant, err error) {
	b.once.Do(func() {
		time.AfterFunc(8*time.Second, func() { _, _ = b.store.Acquire(ctx, h) })
		err = driver.ErrUnavailable
	})
	if err != nil {
		return grant, err
	}
	return b.store.Acquire(ctx, h)
}

// picky is a store that never takes a large result.
type picky struct{ *store }

func (p picky) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	if len(after.Result) > 1<<20 {
		return false, fmt.Errorf("%w: connection reset by peer", driver.ErrUnavailable)
	}
	return p.store.Release(ctx, h, after)
}

// relapsing is a store that hangs whenever it is told of completed work.
type relapsing struct {
	*store
	hangs atomic.Bool
}

func (r *relapsing) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	if after.Keep > 0 && r.hangs.Load() {
		time.Sleep(driver.TripLimit)
		return false, driver.ErrUnavailable
	}
	return r.store.Release(ctx, h, after)
}

// lossy is a store that carries out the first question of each owner for "k" and loses the answer. Releases are on their way for a moment.
type lossy struct {
	*store
	asked map[string]bool
}

func (l lossy) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	grant, err := l.store.Acquire(ctx, h)
	if err == nil && h.Key.Name == "k" && !l.asked[h.Owner] {
		l.asked[h.Owner] = true
		return driver.Grant{}, driver.ErrUnavailable
	}
	return grant, err
}

func (l lossy) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	time.Sleep(100 * time.Millisecond)
	return l.store.Release(ctx, h, after)
}

// brief is a store that refuses long locks without a look at its server, as a RedLock does with WithMaxTTL.
type brief struct{ *store }

const briefTTL = 900 * time.Millisecond

func (b brief) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if h.TTL > briefTTL {
		return driver.Grant{}, driver.ErrInvalidOption
	}
	return b.store.Acquire(ctx, h)
}

// guarded is a store from which nobody may force a key.
type guarded struct{ *store }

func (guarded) ForceRelease(context.Context, driver.Key) error { return driver.ErrDenied }

// deaf is a store that does not answer the first release.
type deaf struct {
	*store
	released atomic.Bool
}

func (d *deaf) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	if !d.released.Swap(true) {
		return false, driver.ErrUnavailable
	}
	return d.store.Release(ctx, h, after)
}

// bubble runs fn with a clock of its own, which goes on until what fn has left behind has ended.
func bubble(t *testing.T, fn func(t *testing.T)) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(10 * time.Second) })
		fn(t)
	})
}

func engine(t *testing.T, b core.Backend, opts ...core.Option) *core.Locks {
	t.Helper()
	locks, err := core.New(b, opts...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = locks.Close(ctx)
	})
	return locks
}

func acquire(t *testing.T, locks *core.Locks, key string, opts ...core.Option) *core.Lease {
	t.Helper()
	lease, err := locks.Acquire(context.Background(), key, opts...)
	if err != nil {
		t.Fatal(err)
	}
	return lease
}

func release(t *testing.T, lease *core.Lease) {
	t.Helper()
	if err := lease.Release(context.Background()); err != nil {
		t.Errorf("release %s: %v", lease.Key(), err)
	}
}

// states returns the states of the breakers by node.
func states(locks *core.Locks) map[string]string {
	all := map[string]string{}
	for _, b := range locks.Breakers() {
		all[b.Node] = b.State
	}
	return all
}

// wantState waits for up to 10 s until the breaker of node is in that state.
func wantState(t *testing.T, locks *core.Locks, node, state string) {
	t.Helper()
	for end := time.Now().Add(10 * time.Second); states(locks)[node] != state; time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("the breaker of node %q is %q, want %q", node, states(locks)[node], state)
		}
	}
}
