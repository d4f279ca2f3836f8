package core

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/latchkit/latchkit/core/driver"
)

// Resume takes over the lock that [Lease.Transfer] has left under token. A token works at most once:
// of several callers, in any processes, no more than one gets a lease. Only a failover that loses
// recent writes, or a restart from a snapshot, can let it work again, and both callers then have the
// same fencing token. With [WithReplicas], Resume succeeds only when the replicas know that the token
// is used.
//
// The lease is like one from [Locks.Acquire], and opts set its TTL, label and so on. It keeps the lock
// mode and the fingerprint of the transferred lease. If it is exclusive, its fencing token is the
// previous one plus 1. Resume never waits and is not reentrant.
//
// The errors are:
//   - [ErrLost] if the token was used, has expired or was changed. That does not mean that the work is
//     done, because a worker may have died after Resume. Acquire the key, with a wait longer than
//     the TTL, and check the state of the job.
//   - [ErrInvalidOption] if the token is malformed or was made under another prefix. Do not acquire
//     the key instead, because under another prefix it is another lock.
//   - [ErrUnavailable] if the backend failed, even if a fallback stands in for it. The token may or
//     may not be used up, so try again. The same holds for ctx's error.
//   - [ErrNotAcquired] if a fallback still has another holder of the key in this process. The token
//     stays usable, so try again.
//   - [ErrClosed]. The token stays usable, unless Close was called during the last round trip.
//   - [ErrDenied] or [ErrConflict].
func (locks *Locks) Resume(ctx context.Context, token string, opts ...Option) (*Lease, error) {
	parked, err := parseTransferToken(token)
	if err != nil {
		return nil, err
	}

	w := &waiter{locks: locks, ctx: ctx, backendCtx: ctx, settings: locks.settings}
	w.resumption = &resumption{parked: parked, caller: ctx}
	return w.run(parked.Key.Name, append(slices.Clip(opts), joinParked(parked)))
}

// joinParked returns an Option that turns an Acquire into the first half of a Resume.
//
// It leaves Fence at 0. The token is not yet known to be genuine, and a rollback would save the
// fencing token of a forged one in the backend's counter.
func joinParked(parked driver.Hold) Option {
	return func(s *settings) {
		if s.Key.Prefix != parked.Key.Prefix && s.err == nil {
			s.err = fmt.Errorf("%w: Resume: the token is for the prefix %s, not %s",
				ErrInvalidOption, driver.Quote(parked.Key.Prefix), driver.Quote(s.Key.Prefix))
		}
		s.Kind, s.Fingerprint = parked.Kind, parked.Fingerprint
		s.Limit, s.Fair, s.wait = 0, false, 0
		s.Join, s.Resumed = parked.Owner, true
	}
}

// resumption is what the attempt of a Resume needs besides its hold. It is immutable.
type resumption struct {
	parked driver.Hold
	caller context.Context // as passed to Resume
}

var errTokenSpent = fmt.Errorf("%w: the transfer token was already used, has expired or was changed", ErrLost)

// callAttempt makes the backend calls of one attempt. r is nil except for a Resume.
func (locks *Locks) callAttempt(ctx context.Context, h driver.Hold, r *resumption) (driver.Grant, error) {
	grant, err := locks.callAcquire(ctx, h)
	if r == nil {
		return grant, err
	}

	if err == nil {
		if grant.Fence, err = r.claim(ctx, locks, h, grant); err != nil {
			// The engine rolls back an attempt that is marked as repeated.
			grant = driver.Grant{Repeated: !locks.leaveParked(ctx, h, err) || grant.Repeated}
		}
	}
	if errors.Is(err, ErrLost) {
		err = errTokenSpent
	}
	return grant, err
}

// claim releases the parked hold, which the caller has joined with h, and returns its fencing token.
// Any number of callers can join, but the release succeeds for only one.
func (r *resumption) claim(ctx context.Context, locks *Locks, h driver.Hold, joined driver.Grant) (fence int64, err error) {
	// A caller that cannot get a lease must not use the token up.
	if joined.Degraded != "" {
		return 0, errHeldByFallback
	}
	if locks.isClosing() {
		return 0, ErrClosed
	}
	if err := r.caller.Err(); err != nil {
		return 0, err
	}

	// The release reports the new fencing token, so later grants exceed it even if this process dies.
	parked := r.parked
	if parked.Kind == Exclusive && parked.Fence > 0 {
		parked.Fence++
	}

	// A replica that has not seen the release would accept the token again after a failover.
	parked.Replicas, parked.ReplicaTimeout = h.Replicas, h.ReplicaTimeout
	_, err = locks.callRelease(ctx, parked, driver.After{})
	return parked.Fence, err
}

// leaveParked releases h, whose claim has failed with claimErr, and reports whether it is gone. It
// does not wait for a backend that has just failed.
func (locks *Locks) leaveParked(ctx context.Context, h driver.Hold, claimErr error) bool {
	if errors.Is(claimErr, ErrUnavailable) {
		return false
	}
	_, err := locks.callRelease(ctx, h, driver.After{})
	return !errors.Is(err, ErrUnavailable)
}
