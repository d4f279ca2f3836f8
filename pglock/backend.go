package pglock

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// Backend returns a backend that stores locks in the table of [Schema]. The arguments are those of
// [database/sql.Open], and the program must import the driver. [core.New] returns [core.ErrInvalidOption] if
// the driver is unknown; it does not contact the server.
//
// The backend opens up to 9 connections of its own, which [core.Locks.Close] closes. It does not
// take the service's pool, because handlers that exhausted that pool would block the renewals of
// their own leases.
//
// If dataSourceName has connect_timeout, that limits an attempt to connect to each host, up to 32 s
// for all of them. Otherwise the limit is 1.8 s for all. Every call returns within 2 s regardless.
func Backend(driverName, dataSourceName string) core.Backend {
	s := source{driverName, dataSourceName}
	return &backend{source: s, sweeper: sweeper{source: s}}
}

// backend is a [driver.Backend], a [driver.Checker] and a [driver.Inspector].
type backend struct {
	source  source
	sweeper sweeper

	mu    sync.Mutex
	queue *sharedQueue // nil until the first call, and after Close
}

// sharedQueue is a queue whose pool is closed by its last user. Close must not fail the running calls
// of another engine over the same backend, and those calls must not open a pool that nobody closes.
type sharedQueue struct {
	queue
	users atomic.Int64 // the running sessions, and the backend until Close
}

func (q *sharedQueue) leave() {
	if q.users.Add(-1) == 0 {
		q.pool.close()
	}
}

// joinQueue returns the backend's queue, which it opens if necessary. The caller must leave it.
func (b *backend) joinQueue() (*sharedQueue, error) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if q := b.queue; q != nil && q.pool.hasPanicked.Load() {
		b.queue = nil
		q.leave()
	}
	if b.queue == nil {
		pool, err := openPool(b.source)
		if err != nil {
			return nil, err
		}
		b.queue = &sharedQueue{queue: queue{pool: pool}}
		b.queue.users.Add(1)
	}
	b.queue.users.Add(1)
	return b.queue, nil
}

// inSession runs fn, whose calls use the lane and end within [driver.TripLimit] together.
func inSession[T any](ctx context.Context, b *backend, l lane, fn func(session) (T, error)) (T, error) {
	q, err := b.joinQueue()
	if err != nil {
		var zero T
		return zero, err
	}
	defer q.leave()

	// A statement may serve other callers too, so this caller must not be able to cancel it.
	return fn(session{ctx: context.WithoutCancel(ctx), queue: &q.queue, lane: l, deadline: time.Now().Add(callTimeout)})
}

// Name implements [driver.Backend].
func (*backend) Name() string { return "postgres" }

// Check implements [driver.Checker].
func (b *backend) Check() error {
	db, err := b.source.open()
	if err != nil {
		return err
	}
	return db.Close()
}

// Acquire implements [driver.Backend].
func (b *backend) Acquire(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	if err := checkSupported(h); err != nil {
		return driver.Grant{}, err
	}

	grant, err := inSession(ctx, b, acquireLane, func(s session) (driver.Grant, error) {
		if h.Join != "" {
			return s.join(h)
		}
		return s.acquire(h)
	})
	if err == nil {
		b.sweeper.startIfDue()
	}
	return grant, err
}

func checkSupported(h driver.Hold) error {
	var option, reason string
	switch {
	case h.Kind == driver.Shared:
		option, reason = "WithShared", "pglock has only exclusive locks"
	case h.Kind == driver.Limited:
		option, reason = "WithLimit", "pglock has only exclusive locks"
	case h.Fair:
		option, reason = "WithFair", "pglock has no wait queue"
	case h.Replicas > 0:
		option, reason = "WithReplicas", "with pglock, set synchronous_standby_names on the server instead"
	default:
		return nil
	}
	return fmt.Errorf("%w: %s: %s", driver.ErrInvalidOption, option, reason)
}

// Extend implements [driver.Backend].
func (b *backend) Extend(ctx context.Context, h driver.Hold) (driver.Grant, error) {
	return inSession(ctx, b, renewLane, func(s session) (driver.Grant, error) { return s.extend(h, h.Owner) })
}

// Release implements [driver.Backend]. There is no wait queue, so it never reports other waiters.
func (b *backend) Release(ctx context.Context, h driver.Hold, after driver.After) (others bool, err error) {
	return inSession(ctx, b, releaseLane, func(s session) (bool, error) { return false, s.release(h, after) })
}

// Inspect implements [driver.Inspector].
func (b *backend) Inspect(ctx context.Context, key driver.Key) (driver.Info, error) {
	info, err := inSession(ctx, b, acquireLane, func(s session) (driver.Info, error) { return s.inspect(key) })
	info.Key, info.Backend, info.Waiters = key.Name, b.Name(), -1
	return info, err
}

// ForceRelease implements [driver.Inspector].
func (b *backend) ForceRelease(ctx context.Context, key driver.Key) error {
	_, err := inSession(ctx, b, acquireLane, func(s session) (reply, error) {
		return s.call(forceReleaseKind, arguments{Key: rowKey(key)}, nil)
	})
	return err
}

// Watch implements [driver.Backend]. No release is announced; every refusal tells waiters to poll.
func (*backend) Watch(driver.Key, func(turn string)) (stop func()) { return func() {} }

// Close implements [driver.Backend].
func (b *backend) Close() error {
	b.sweeper.stop()

	b.mu.Lock()
	q := b.queue
	b.queue = nil
	b.mu.Unlock()

	if q != nil {
		q.leave()
	}
	return nil
}
