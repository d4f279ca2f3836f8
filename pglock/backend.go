package pglock

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
)

// Backend returns a backend that stores locks in the table of [Schema]. The arguments are those of
// [sql.Open], and the program must import the driver. [core.New] returns [core.ErrInvalidOption] if
// the driver is unknown; it does not contact the server.
//
// The backend opens up to 9 connections of its own, which [core.Locks.Close] closes. It does not
// take the service's pool, because handlers that exhausted that pool would block the renewals of
// their own leases.
func Backend(driverName, dataSourceName string) core.Backend {
	open := func() (*sql.DB, error) {
		db, err := sql.Open(driverName, dataSourceName)
		if err != nil {
			return nil, fmt.Errorf("%w: pglock.Backend: %w", driver.ErrInvalidOption, withoutURL(err))
		}
		return db, nil
	}
	return &backend{acquiring: newLane(open), holding: newLane(open), sweeper: sweeper{open: open}}
}

// backend is a [driver.Backend], a [driver.Checker] and a [driver.Inspector].
type backend struct {
	// Each lane has its own connections, so that a flood of requests cannot delay renewals.
	acquiring *lane // Acquire, Inspect and ForceRelease
	holding   *lane // Extend and Release

	sweeper sweeper
}

// Name implements [driver.Backend].
func (*backend) Name() string { return "postgres" }

// Check implements [driver.Checker].
func (b *backend) Check() error {
	db, err := b.acquiring.open()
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

	grant, err := call(ctx, b.acquiring, func(s session) (driver.Grant, error) {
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
	return call(ctx, b.holding, func(s session) (driver.Grant, error) { return s.extend(h, h.Owner) })
}

// Release implements [driver.Backend]. There is no wait queue, so it never reports other waiters.
func (b *backend) Release(ctx context.Context, h driver.Hold, after driver.After) (others bool, err error) {
	return call(ctx, b.holding, func(s session) (bool, error) { return false, s.release(h, after) })
}

// Inspect implements [driver.Inspector].
func (b *backend) Inspect(ctx context.Context, key driver.Key) (driver.Info, error) {
	info, err := call(ctx, b.acquiring, func(s session) (driver.Info, error) { return s.inspect(key) })
	info.Key, info.Backend, info.Waiters = key.Name, b.Name(), -1
	return info, err
}

// ForceRelease implements [driver.Inspector].
func (b *backend) ForceRelease(ctx context.Context, key driver.Key) error {
	_, err := call(ctx, b.acquiring, func(s session) (bool, error) {
		return s.queryRow(forceReleaseSQL, []any{rowKey(key)}, new(string))
	})
	return err
}

// Watch implements [driver.Backend]. No release is announced; every refusal tells waiters to poll.
func (*backend) Watch(driver.Key, func(turn string)) (stop func()) { return func() {} }

// Close implements [driver.Backend].
func (b *backend) Close() error {
	b.sweeper.stop()
	b.acquiring.close()
	b.holding.close()
	return nil
}
