package core

import (
	"errors"
	"fmt"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// maxAttemptsPastCleanups limits how often a caller retries because of other callers' cleanups,
// which may keep coming.
const maxAttemptsPastCleanups = 4

// handleReply acts on the result of an attempt, and decides the waiter's next step.
func (w *waiter) handleReply(grant driver.Grant, err error) transition {
	locks, ks := w.locks, w.key
	locks.mu.Lock()
	defer locks.unlock()
	ks.expireHoldsLocked()

	if err == errAbandoned {
		return w.cancelLocked()
	}
	ks.recordReplyLocked(w.Since, err)

	granted := err == nil
	rejection := w.rejectReplyLocked(granted)
	if granted && rejection == nil {
		return transition{lease: w.acceptGrantLocked(grant)}
	}

	// Look at the other callers' cleanups before this attempt adds its own.
	mayBeStale := len(ks.untriedCleanups) > 0 || ks.generations.cleanups != w.seen.cleanups
	w.rollBackAttemptLocked(grant, err)
	if rejection != nil {
		err = rejection
	}
	return w.retryOrFailLocked(err, mayBeStale)
}

// rejectReplyLocked returns the error that overrides the backend's reply, or nil.
func (w *waiter) rejectReplyLocked(granted bool) error {
	// The work was completed in this process, which the backend may not know yet.
	if c := w.key.activeCompletionLocked(); c != nil && w.Join == "" {
		return c.refusal()
	}

	switch {
	case !granted:
		return nil
	case w.locks.state != engineOpen:
		return ErrClosed
	case !time.Now().Before(leaseDeadline(w.Since, w.TTL)):
		return fmt.Errorf("%w: the reply arrived after the TTL of %v had passed", driver.ErrInconclusive, w.TTL)
	}
	return nil
}

// acceptGrantLocked turns the waiter into a holder.
func (w *waiter) acceptGrantLocked(grant driver.Grant) *Lease {
	ks := w.key
	w.leaveQueueLocked()
	lease := ks.addHoldLocked(w, grant)

	// If the key was forced during the attempt, the grant may already be gone.
	if ks.generations.forces != w.seen.forces {
		w.locks.afterUnlock(func() { go lease.hold.verifyAfterForce() })
	}

	// A hold that others can share is a reason for the next waiters to try as well.
	if w.Kind != Exclusive || grant.Open {
		ks.wakeMoreLocked()
		if w.Fair {
			ks.wakeMoreFairLocked(w.Kind)
		}
	}
	return lease
}

// rollBackAttemptLocked releases what an attempt that yields no lease has taken, or may yet take.
func (w *waiter) rollBackAttemptLocked(grant driver.Grant, err error) {
	uncertain := mayStillBeGranted(grant, err)
	if err != nil && !uncertain {
		return
	}

	attempt := w.Hold
	attempt.Turn = "" // the waiter may go on waiting, and keeps its place in the backend's queue
	w.key.rollBackLocked(attempt, uncertain)
}

// mayStillBeGranted reports whether the backend may have executed an attempt without saying so, or
// may execute it later.
func mayStillBeGranted(grant driver.Grant, err error) bool {
	if grant.Repeated {
		return true
	}
	return err != nil &&
		!isAny(err, ErrNotAcquired, driver.ErrUnsent, ErrInvalidOption, ErrConflict, ErrDenied, ErrClosed, ErrLost)
}

// retryOrFailLocked decides what follows an attempt that failed with err. mayBeStale says whether a
// cleanup of this process may have occupied the key during the attempt.
func (w *waiter) retryOrFailLocked(err error, mayBeStale bool) transition {
	ks := w.key
	busy := asBusy(err)
	if busy != nil {
		busy.Key = w.Key.Name
		w.traceHolderLocked(ks, busy)
	}

	if w.canWaitOut(err) {
		ks.lastFailure = copyFailure(err)
		switch {
		case w.wait > 0 && w.locks.state != engineOpen:
			return w.failLocked(ErrClosed)
		case w.hasTimeLeft():
			return w.keepWaitingLocked(err)
		}
	}

	isHeld := busy != nil && !busy.Completed
	switch {
	case busy == nil && err != ErrClosed:
		err = keyError("acquire", w.Key.Name, err)
	case isHeld && mayBeStale && w.mayRetryPastCleanups():
		// The "holder" may be an abandoned attempt that is being rolled back. Reporting the key as
		// busy would then be wrong, so try again once the cleanups have run.
		w.cleanupsTried = ks.cleanupBarrierLocked()
		w.startAttemptLocked()
		return transition{step: stepAttempt}
	case isHeld && w.mayHaveOvertakenReleaseLocked():
		w.overtookRelease = true
		w.startAttemptLocked()
		return transition{step: stepAttempt}
	}
	return w.failLocked(err)
}

func (w *waiter) mayRetryPastCleanups() bool {
	return w.attempts < maxAttemptsPastCleanups && time.Since(w.arrived) < driver.TripLimit
}

// keepWaitingLocked lets a waiter sleep after its attempt failed with err, unless that reply is
// out of date.
func (w *waiter) keepWaitingLocked(err error) transition {
	ks := w.key
	if w.wait == Forever && errors.Is(err, ErrUnavailable) {
		w.locks.logStalledWaitLocked(w.Key.Name, err)
	}

	delay := ks.retryDelayLocked(err, w.wait-time.Since(w.arrived))
	if w.Replicas > 0 && errors.Is(err, ErrUnavailable) && !errors.Is(err, driver.ErrUnsent) {
		w.moveToBackLocked()
	}

	// The key may have become free after the backend sent its reply. That wake-up found the waiter
	// busy, and there may be no other.
	outdated := ks.queue.first() == w && ks.generations.wakeups != w.seen.wakeups
	if outdated || w.Fair && w.missedWakeup {
		w.startAttemptLocked()
		return transition{step: stepAttempt}
	}

	w.prepareSleepLocked(heartbeatDelay(err, delay))
	ks.watchLocked()
	if w.Kind == Limited {
		ks.wakeLargerLimitLocked(w.Limit)
	}
	if !w.Fair {
		ks.pollWithinLocked(delay)
	}
	return transition{step: stepSleep}
}

// moveToBackLocked lets other waiters pass one whose replicas do not acknowledge the lock, because
// they may need fewer replicas.
func (w *waiter) moveToBackLocked() {
	ks := w.key
	ks.queue.moveToBack(w)
	if ks.queue.first() == w {
		return
	}
	ks.pollWithinLocked(firstPollInOutage)

	// Its place in the backend's queue would block them too.
	if !w.Fair && w.Turn != "" {
		ks.rollBackLocked(w.Hold, false)
		w.Turn = ""
	}
}

// failLocked removes the waiter, lets the next one take over, and returns the transition with err.
func (w *waiter) failLocked(err error) transition {
	ks := w.key
	wasFirst := ks.queue.first() == w
	w.leaveQueueLocked()

	// An attempt with a ticket may have left that ticket in the backend's queue.
	if w.Turn != "" && w.attempts > 0 {
		ks.rollBackLocked(w.Hold, false)
	}

	// A semaphore waiter may have been woken in place of another, so it passes the wake-up on.
	mayHoldWakeup := wasFirst || w.Kind == Limited && w.wait > 0
	if busy := asBusy(err); busy != nil && busy.Completed {
		ks.wakeForResultLocked()
	} else if mayHoldWakeup {
		ks.wakeFirstLocked()
	}

	ks.removeIfIdleLocked()
	return transition{err: err}
}

func (w *waiter) leaveQueueLocked() {
	if w.wait == 0 {
		return
	}
	w.traceLeaveLocked()
	w.key.queue.remove(w)
	w.locks.schedule.Remove(w)
	if w.class == classFair {
		w.key.promoteBacklogLocked()
	}
}
