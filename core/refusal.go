package core

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/errcause"
)

// A waiter may have to give up without a reply of its own, because it slept in the local queue or
// its context ended during a call. This file decides what it is told then.

// replyTimeout is how long the backend may be silent, beyond twice its latest round-trip time,
// before a waiter that gives up is told that the backend is unavailable.
const replyTimeout = 100 * time.Millisecond

// errNoReply is no evidence of an outage: the call that is in flight may still be granted.
var errNoReply = errcause.NoReply.Mark(fmt.Errorf("%w: it has not replied yet", driver.ErrInconclusive))

// obstacleLocked returns the reason why the waiter does not have the key. It is the only place that
// decides between "busy" and "unavailable" without a reply. It returns:
//   - a new *NotAcquiredError if there is evidence of a holder;
//   - an ErrUnavailable if the backend has failed or is silent;
//   - nil if it is too early to tell.
func (w *waiter) obstacleLocked() error {
	ks := w.key
	if busy := ks.localRefusalLocked(); busy != nil {
		w.traceHolderLocked(ks, busy)
		return busy
	}

	// While a call is in flight the key may be free, so only what was observed during this wait
	// counts. A failed attempt is the best evidence. A holder that has left since counts only while
	// the backend keeps replying.
	if ks.callsInFlight > 0 {
		observed := ks.observedAt >= w.locks.instantOf(w.arrived)
		silence := time.Duration(w.locks.now() - ks.silentSince)
		switch {
		case observed && ks.lastFailure != nil:
		case silence >= replyTimeout+2*ks.roundTrip:
			return errNoReply
		case !observed:
			return nil
		}
	}

	if ks.lastFailure != nil {
		return copyFailure(ks.lastFailure)
	}
	return &NotAcquiredError{Key: w.Key.Name}
}

// copyFailure copies a *NotAcquiredError, because each caller gets, and may change, its own.
func copyFailure(err error) error {
	if busy := asBusy(err); busy != nil {
		clone := *busy
		return &clone
	}
	return err
}

// timeoutError returns the error for a waiter whose wait is over.
func (w *waiter) timeoutError(obstacle error) error {
	if errors.Is(obstacle, ErrNotAcquired) {
		return obstacle
	}
	return keyError("acquire", w.Key.Name, obstacle)
}

// contextError returns the error for a waiter whose context has ended. obstacle may be nil. The
// context may be user code, so mu must not be held.
func (w *waiter) contextError(obstacle error) error {
	cause := w.ctx.Err()
	if reason := context.Cause(w.ctx); reason != cause {
		cause = fmt.Errorf("%w: %w", cause, reason)
	}

	// A waiter that was waiting for cleanups did not believe the latest refusal.
	if obstacle == nil || w.cleanupsTried != nil {
		return keyError("acquire", w.Key.Name, cause)
	}

	if busy := asBusy(obstacle); busy != nil {
		busy.Err = cause
		return busy
	}
	return keyError("acquire", w.Key.Name, fmt.Errorf("%w: %w", obstacle, cause))
}

// beginCallLocked records an attempt or a release that is about to be sent.
func (ks *keyState) beginCallLocked() {
	if ks.callsInFlight == 0 {
		ks.silentSince = ks.locks.now()
	}
	ks.callsInFlight++
}

// cancelCallLocked reverts beginCallLocked for a call that yields no reply.
func (ks *keyState) cancelCallLocked() { ks.callsInFlight-- }

// endCallLocked records that a call has returned.
func (ks *keyState) endCallLocked() {
	ks.callsInFlight--
	ks.silentSince = ks.locks.now()
}

// recordReplyLocked records the reply to an attempt that was sent at the given time.
func (ks *keyState) recordReplyLocked(sent time.Time, err error) {
	ks.endCallLocked()
	now := ks.silentSince

	switch {
	case err == nil:
		ks.lastFailure, ks.refusals = nil, 0
	case errors.Is(err, ErrUnavailable):
		ks.observedAt = now
		ks.outageAttempts++
		return
	case errors.Is(err, ErrNotAcquired):
		ks.refusals = min(ks.refusals+1, int32(maxSilentPoll/silentPollStep))
	default:
		return // the error concerns this caller, not the key
	}
	ks.observedAt, ks.outageAttempts = now, 0
	ks.roundTrip = time.Duration(now - ks.locks.instantOf(sent))
}

// observeHolderLocked records that a local holder had the key until now.
func (ks *keyState) observeHolderLocked(now instant) {
	ks.observedAt = now
	if errors.Is(ks.lastFailure, ErrUnavailable) {
		ks.lastFailure = nil
	}
}
