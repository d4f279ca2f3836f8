package fallback

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// Wrap returns b with a fallback to local locks. It makes no network call, so it succeeds while b
// is down. [core.New] reports an invalid option or a nil b.
func Wrap(b core.Backend, opts ...Option) core.Backend {
	s := defaultSettings()
	for _, opt := range opts {
		if opt != nil {
			opt(&s)
		}
	}
	s.require(b != nil, "Wrap", nil, "a Backend")

	f := &backend{
		remote:   b,
		local:    core.Local(),
		settings: s,
		nodes:    map[string]*node{},
		holds:    map[string][]*hold{},
		failOpen: map[string]time.Time{},
	}
	f.resynced.L = &f.mu
	if inspector, ok := b.(driver.Inspector); ok {
		return inspectable{f, inspector}
	}
	return f
}

// backend serves each call remotely, from the wrapped backend, or locally, from memory.
//
// Every hold of this process is also held in the local backend, whichever side granted it. That
// is why a key never has a second holder within the process.
type backend struct {
	remote   driver.Backend
	local    driver.Backend
	settings settings

	engineEvents callQueue
	userCalls    callQueue

	// mu guards the fields below, and all nodes and holds. The local backend is called under it,
	// so that it always agrees with holds.
	mu             sync.Mutex
	resynced       sync.Cond // signalled when a node stops resyncing
	closed         bool      // Close was called after the last lock operation
	openEngines    int       // engines that subscribed to events and have not called Close
	nodes          map[string]*node
	holds          map[string][]*hold // by prefixed key
	sweepScheduled bool
	failOpen       map[string]time.Time // owners admitted by the Allow policy, and since when
	subscribers    []func(event any)
	missed         int // Degradations dropped since the last one that was delivered
}

// Name returns the name of the wrapped backend.
func (b *backend) Name() string { return b.remote.Name() }

// Check implements [driver.Checker]. It reports an invalid option or an unusable wrapped backend.
func (b *backend) Check() error {
	if b.settings.err != nil {
		return b.settings.err
	}
	if checker, ok := b.remote.(driver.Checker); ok {
		return checker.Check()
	}
	return nil
}

// Node implements [driver.Sharded]. A backend that is not sharded has one node, named "".
func (b *backend) Node(key driver.Key) string {
	if sharded, ok := b.remote.(driver.Sharded); ok {
		return sharded.Node(key)
	}
	return ""
}

// Close implements [driver.Backend]. Once the last engine is closed, open breakers stop probing
// until the backend is used again.
func (b *backend) Close() error {
	b.mu.Lock()
	b.closed = true
	b.openEngines = max(b.openEngines-1, 0)
	b.mu.Unlock()

	return b.remote.Close()
}

// Watch implements [driver.Backend].
func (b *backend) Watch(key driver.Key, wake func(turn string)) (stop func()) {
	name := b.Node(key)
	b.mu.Lock()
	n := b.nodeLocked(name)
	b.mu.Unlock()

	stopRemote := b.remote.Watch(key, wake)
	stopLocal := b.local.Watch(key, func(turn string) {
		// While the breaker is closed, only the remote wait queue knows who is next.
		if n.breakerOpen() {
			go wake(turn) // b.mu may be held here, and wake may call back into b
		}
	})
	return func() {
		stopRemote()
		stopLocal()
	}
}

// An operation is the remote or the local half of Acquire or Extend.
type operation func(ctx context.Context, n *node, h driver.Hold) (driver.Grant, error)

const (
	// retryDelay is the time between two attempts at a node whose breaker is still closed.
	retryDelay = 50 * time.Millisecond
	// retryWindow is how long such attempts are started. The last one may take as long again.
	retryWindow = driver.TripLimit / 2
)

// route calls remote while the key's breaker is closed, and localLocked while it is open. It
// retries a remote call that fails until the breaker opens or retryWindow has passed. A retry has
// the same owner, so it cannot be granted twice.
func (b *backend) route(ctx context.Context, h driver.Hold, remote, localLocked operation) (driver.Grant, error) {
	var uncertain error // from an earlier attempt that the server may have executed, or still may
	start := time.Now()
	for {
		n := b.lockSyncedNode(h.Key)
		if _, failOpen := b.failOpen[h.Owner]; failOpen || n.breakerOpen() {
			grant, err := localLocked(ctx, n, h)
			b.mu.Unlock()
			grant.Repeated = uncertain != nil
			return grant, err
		}
		b.mu.Unlock()

		grant, err := remote(ctx, n, h)
		if !errors.Is(err, driver.ErrUnavailable) {
			grant.Repeated = grant.Repeated || uncertain != nil
			return grant, err
		}
		if !errors.Is(err, driver.ErrUnsent) {
			uncertain = err
		}

		switch {
		case isExcused(h, err):
			return grant, cmp.Or(uncertain, err)
		case n.breakerOpen():
			// The next round is served locally.
		case time.Since(start) > retryWindow:
			return grant, cmp.Or(uncertain, err)
		default:
			time.Sleep(retryDelay)
		}
	}
}
