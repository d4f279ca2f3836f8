package fallback

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/usercode"
)

// Wrap returns b with a fallback to local locks. It makes no network call, so it succeeds while b
// is down. [core.New] reports an invalid option or a nil b.
//
// A local lease that b rejects at recovery, for example because of an ACL, is lost at once. With
// go-redis 9.17, a client inside a wrapper type needs DialerRetries: 1, or the first local lock can
// take 6 s.
//
// The result is a [*Backend]. Assert that type to read the state of the breakers.
func Wrap(b core.Backend, opts ...Option) core.Backend {
	s := defaultSettings()
	for _, opt := range opts {
		if opt != nil {
			opt(&s)
		}
	}
	s.require(b != nil, "Wrap", nil, "a Backend")

	return &Backend{
		remote:          b,
		remoteIsBuiltIn: isBuiltIn(b),
		local:           core.Local(),
		settings:        s,
		guard:           usercode.Guard{Logger: cmp.Or(s.logger, slog.Default())},
		nodes:           map[string]*node{},
		holds:           newHoldTable(),
		failOpen:        map[string]time.Time{},
	}
}

// Backend is a [core.Backend] with a circuit breaker for each node, and local locks for outages.
// Create one with [Wrap]. Its methods may be called concurrently, and engines that share one
// Backend exclude each other during an outage too.
type Backend struct {
	// Each call is served remotely or locally. Every hold of this Backend is also held in the local
	// backend, whichever side granted it, so a key never has a second holder among its callers.
	remote   driver.Backend
	local    driver.Backend
	settings settings
	guard    usercode.Guard // for every call of user code

	remoteIsBuiltIn bool // so its calls return within driver.TripLimit

	// Each receiver has its own queue, so that a blocked one does not hold up the others.
	engineEvents callQueue
	degradations callQueue
	stateChanges callQueue
	logLines     callQueue

	// mu guards the fields below, and all nodes and holds. The local backend is called under it,
	// so that it always agrees with holds.
	mu          sync.Mutex
	closed      bool // Close was called after the last lock operation
	openEngines int  // engines that subscribed to events and have not called Close
	nodes       map[string]*node
	holds       holdTable
	failOpen    map[string]time.Time // owners admitted by the Allow policy, and since when
	subscribers []*subscriber
	missed      int // Degradations dropped since the last one that was delivered

	forgotten        int // completions since the last log line about them
	lastForgottenLog time.Time
	isWritingBack    bool // the last recovery was logged with a backlog, whose end is not logged yet
}

// Name returns the name of the wrapped backend.
func (b *Backend) Name() string { return b.remote.Name() }

// Check implements [driver.Checker]. It reports an invalid option or an unusable wrapped backend.
func (b *Backend) Check() error {
	if b.settings.err != nil {
		return b.settings.err
	}
	if checker, ok := b.remote.(driver.Checker); ok {
		return checker.Check()
	}
	return nil
}

// Node implements [driver.Sharded]. A backend that is not sharded has one node, named "".
func (b *Backend) Node(key driver.Key) (name string) {
	if sharded, ok := b.remote.(driver.Sharded); ok {
		b.guard.Call("Backend.Node", func() { name = sharded.Node(key) })
	}
	return name
}

// Close implements [driver.Backend]. Once the last engine is closed, open breakers stop probing
// until the backend is used again.
func (b *Backend) Close() error {
	b.mu.Lock()
	b.closed = true
	b.openEngines = max(b.openEngines-1, 0)
	b.mu.Unlock()

	return b.remote.Close()
}

// Watch implements [driver.Backend].
func (b *Backend) Watch(key driver.Key, wake func(turn string)) (stop func()) {
	name := b.Node(key)
	b.mu.Lock()
	n := b.nodeLocked(name)
	stopDrain := n.watchDrainLocked(wake)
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
		stopDrain()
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

var errResyncTimeout = driver.Inconclusive(fmt.Errorf("%w: the backend is recovering and has not received this key's leases yet", driver.ErrUnsent))

// route calls localLocked while the key's node is served locally, and otherwise remote. It retries
// a remote call that meets an outage until the breaker opens or retryWindow has passed. A retry has
// the same owner, so it cannot be granted twice.
func (b *Backend) route(ctx context.Context, h driver.Hold, remote, localLocked operation) (driver.Grant, error) {
	var uncertain error // from an earlier attempt that the server may have executed, or still may
	start := time.Now()
	for {
		n := b.lockSyncedNode(h.Key, driver.TripLimit)
		if n == nil {
			return driver.Grant{}, cmp.Or(uncertain, errResyncTimeout)
		}
		if _, failOpen := b.failOpen[h.Owner]; failOpen || n.servesLocallyLocked() {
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

		isLastAttempt := time.Since(start) > retryWindow
		if isLastAttempt && driver.IsOutage(err) && isRefusedDial(err) {
			n.recordLongRefusal(start, err)
		}

		switch {
		case !driver.IsOutage(err):
			return grant, cmp.Or(uncertain, err)
		case n.servesLocally():
			// The next round is served locally.
		case isLastAttempt:
			return grant, cmp.Or(uncertain, err)
		default:
			time.Sleep(retryDelay)
		}
	}
}

// isRefusedDial reports whether a connection could not be opened, for another reason than silence.
func isRefusedDial(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial" && !op.Timeout()
}
