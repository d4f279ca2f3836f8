package core

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/latchkit/latchkit/internal/usercode"
)

const (
	// The bounds of Lead's backoff after Acquire has failed. There may be no leader meanwhile, so a
	// standby retries about as often as a waiter polls.
	minCampaignBackoff = 100 * time.Millisecond
	maxCampaignBackoff = 2 * time.Second

	// The bounds of Lead's backoff after the leader's function has failed.
	minRestartBackoff = time.Second
	maxRestartBackoff = time.Minute

	// deniedTimeout is how long Lead waits for rotated credentials to become valid.
	deniedTimeout = time.Minute
)

// Lead is leader election: it runs fn under the lock of key in one of the processes that call it,
// while the others stand by. If the leader dies, loses its lease or cannot reach the backend, a
// standby takes over within the TTL and one poll.
//
// The context of fn ends before the lease does, and fn must return then. Lead does not start fn
// again before it has returned. While a fallback grants local locks, every process has a leader.
//
// Lead returns:
//
//   - nil when fn has returned nil while its lease was held. A standby then runs fn in its turn. A
//     nil that comes after the lease was lost does not count, because fn may have stopped early.
//   - the error of ctx when ctx ends, joined with the last error of fn if there is one.
//   - [ErrClosed] as soon as the engine is closed and fn has returned.
//   - [ErrInvalidKey], [ErrInvalidOption], [ErrConflict] or [ErrNoLocker] at once.
//   - [ErrDenied] if the backend denies the very first attempt, or all attempts for a minute.
//     Shorter periods, as during a rotation of credentials, are logged and retried every 1 to 2 s.
//
// While the backend is unavailable, Lead retries without a limit. If fn returns an error, Lead
// releases the key and stands by again after a backoff that grows from 1 s to 1 min. Both are logged
// at once, and then at most once a minute. If fn panics, the key is released and the panic
// continues. Lead waits for a cooldown of [Lease.ReleaseAfter] to end.
//
// [WithMaxHold], also as the engine's default, ends the context of fn at its limit, and fn then runs
// again, so a longer job never finishes. That is logged at once, and then at most once a minute.
// Pass WithMaxHold([Forever]) unless the leadership should rotate.
//
// The options are those of [Locks.Acquire], except that [WithWait] has no effect. [WithShared] and
// [WithLimit] allow several leaders at once.
func Lead(ctx context.Context, l Locker, key string, fn func(ctx context.Context) error, opts ...Option) error {
	c := &candidate{
		locker:          l,
		key:             strings.Clone(key), // a logger may keep it
		work:            fn,
		campaignBackoff: leadBackoff{min: minCampaignBackoff, max: maxCampaignBackoff},
		restartBackoff:  leadBackoff{min: minRestartBackoff, max: maxRestartBackoff},
	}
	c.opts = append(slices.Clip(opts), watchClose(&c.closing), func(s *settings) { c.logger = s.logger })

	for {
		delay, finished, err := c.campaign(ctx)
		if finished {
			return err
		}

		select {
		case <-time.After(delay):
		case <-c.closing:
			return c.stopError(ErrClosed)
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return c.stopError(ctx.Err())
		}
	}
}

// A candidate is the state of one call of Lead.
type candidate struct {
	locker Locker
	key    string
	work   func(context.Context) error
	opts   []Option

	// Set by the engine behind locker at each Acquire, and nil if there is none.
	closing <-chan struct{}
	logger  *slog.Logger

	campaigned      bool      // an attempt has been made
	deniedSince     time.Time // zero unless the latest attempt was denied
	denialLogged    time.Time // when a denial was last logged
	failureLogged   time.Time // when logFailure last wrote a line
	maxHoldLogged   time.Time // when logMaxHold last wrote a line
	lastWorkErr     error
	campaignBackoff leadBackoff
	restartBackoff  leadBackoff
}

// campaign waits for the lock and runs the work. It returns either the delay before the next
// campaign, or finished and the result of Lead.
func (c *candidate) campaign(ctx context.Context) (delay time.Duration, finished bool, err error) {
	// The first attempt does not wait. That tells credentials that never worked from credentials
	// that become stale while this process stands by. Nor does an attempt after a denial, because a
	// wait would hide that access has been restored.
	first, wait := !c.campaigned, Forever
	if first || !c.deniedSince.IsZero() {
		c.campaigned, wait = true, 0
	}

	var elected time.Time
	var workErr error
	var interrupted, reachedMaxHold bool
	err = Do(ctx, c.locker, c.key, func(leaseCtx context.Context) error {
		elected = time.Now()
		workErr = c.work(leaseCtx)
		interrupted = leaseCtx.Err() != nil && ctx.Err() == nil
		reachedMaxHold = errors.Is(context.Cause(leaseCtx), ErrMaxHold)
		return workErr
	}, append(slices.Clip(c.opts), WithWait(wait))...)

	if elected.IsZero() {
		if ctx.Err() != nil {
			return 0, true, c.stopError(ctx.Err())
		}
		if c.isFinal(err, first) {
			return 0, true, err
		}
		return c.delayAfterFailedAcquire(ctx, err, wait), false, nil
	}

	c.deniedSince = time.Time{}
	c.campaignBackoff.reset()

	if interrupted && reachedMaxHold {
		c.logMaxHold(ctx)
	}

	// An ErrLost that the work itself returned is about some other lock.
	lostAtRelease := errors.Is(err, ErrLost) && !errors.Is(workErr, ErrLost)
	switch {
	case interrupted || lostAtRelease:
		return minCampaignBackoff, false, nil // gives the standbys a head start
	case err == nil:
		return 0, true, nil
	}

	c.lastWorkErr = err
	if ctx.Err() == nil {
		c.logFailure(ctx, "latchkit: the leader's function failed and will run again", err, "check the cause of the error")
	}
	if time.Since(elected) > maxRestartBackoff {
		c.restartBackoff.reset()
	}
	return c.restartBackoff.next(), false, nil
}

// isFinal reports whether an error of Acquire ends the election.
func (c *candidate) isFinal(err error, first bool) bool {
	switch {
	case errors.Is(err, ErrUnavailable):
		return false
	case errors.Is(err, ErrDenied):
		deniedTooLong := !c.deniedSince.IsZero() && time.Since(c.deniedSince) >= deniedTimeout
		return first || deniedTooLong
	default:
		return isAny(err, ErrInvalidKey, ErrInvalidOption, ErrConflict, ErrClosed, ErrNoLocker)
	}
}

// delayAfterFailedAcquire records an error of Acquire that is not final, and returns the backoff.
func (c *candidate) delayAfterFailedAcquire(ctx context.Context, err error, wait time.Duration) time.Duration {
	if errors.Is(err, ErrDenied) {
		c.recordDenial(ctx, err)
		return c.campaignBackoff.next()
	}

	c.deniedSince = time.Time{}
	switch {
	case wait == 0 && isAny(err, ErrNotAcquired, ErrUnavailable):
		return 0 // start waiting, during which the engine logs an outage
	case !errors.Is(err, ErrNotAcquired):
		c.logFailure(ctx, "latchkit: leader election failed and is retried", err, "check the backend")
	}
	return c.campaignBackoff.next()
}

// recordDenial notes the start of a period of denials. If only waiting is denied, every other attempt
// starts one, so the log and the restart of the backoff are limited.
func (c *candidate) recordDenial(ctx context.Context, err error) {
	if !c.deniedSince.IsZero() {
		return
	}
	c.deniedSince = time.Now()

	if time.Since(c.denialLogged) >= stallLogInterval {
		c.denialLogged = c.deniedSince
		c.campaignBackoff.reset()
		c.warn(ctx, "latchkit: leader election was denied access and retries for a minute", err,
			"check the backend's credentials and permissions")
	}
}

// logFailure logs why the work does not run, at most once in each stallLogInterval.
func (c *candidate) logFailure(ctx context.Context, message string, err error, next string) {
	if time.Since(c.failureLogged) >= stallLogInterval {
		c.failureLogged = time.Now()
		c.warn(ctx, message, err, next)
	}
}

// logMaxHold logs that WithMaxHold has ended the work, at most once in each stallLogInterval. It does
// not share the limit of logFailure, because a leader that rotates on purpose would hide real failures.
func (c *candidate) logMaxHold(ctx context.Context) {
	if time.Since(c.maxHoldLogged) >= stallLogInterval {
		c.maxHoldLogged = time.Now()
		c.warn(ctx, "latchkit: WithMaxHold ended the leader's function, which will run again", ErrMaxHold,
			"unless that is intended, pass core.WithMaxHold(core.Forever) to Lead")
	}
}

func (c *candidate) warn(ctx context.Context, message string, err error, next string) {
	guard := usercode.Guard{Logger: cmp.Or(c.logger, slog.Default())}
	guard.Log(func(logger *slog.Logger) {
		logger.WarnContext(ctx, message, keyAttr(c.key), "error", err, "next", next)
	})
}

// stopError returns the result of an election that was stopped from outside.
func (c *candidate) stopError(cause error) error {
	err := fmt.Errorf("latchkit: lead %q: %w", c.key, cause)
	if c.lastWorkErr != nil && !errors.Is(c.lastWorkErr, cause) {
		return errors.Join(err, c.lastWorkErr)
	}
	return err
}

// A leadBackoff doubles from min to max.
type leadBackoff struct{ min, max, current time.Duration }

// next returns between half and all of the next delay, so that standbys do not retry in step.
func (b *leadBackoff) next() time.Duration {
	b.current = min(max(2*b.current, b.min), b.max)
	return b.current/2 + rand.N(b.current/2+1)
}

func (b *leadBackoff) reset() { b.current = 0 }
