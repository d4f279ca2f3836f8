package core

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// minResultKeep is longer than a waiter that missed its wake-up sleeps, so that it finds the result.
const minResultKeep = 5 * time.Second

// Release ends the lease and frees the lock. It works even if ctx has ended, and makes at most one
// backend call, which a backend must end within 2 s. Whatever it returns, the lease is over and its
// context is canceled. With [WithAsyncRelease] it does not wait for that call.
//
// The errors are:
//   - [ErrLost] if the lease had already ended. Another holder's lock is not touched.
//   - [ErrNotHeld] if the lease was already released or transferred.
//   - [ErrUnavailable] if the backend could not be reached. The engine logs that, and retries until
//     the TTL ends.
//   - [ErrDenied] if the server refused. The key stays locked until the TTL ends.
func (l *Lease) Release(ctx context.Context) error { return l.release(ctx, driver.After{}) }

// ReleaseAfter is [Lease.Complete] without a result: for d, callers are told that the key is
// completed.
func (l *Lease) ReleaseAfter(ctx context.Context, d time.Duration) error {
	return l.Complete(ctx, nil, d)
}

// Complete releases the lock and marks the work as done, in one atomic step. For keep, nobody gets
// the key; callers get a [NotAcquiredError] with Completed and result instead. keep is at most 31
// days, and at least 5 s if there is a result.
//
// Only the first lease of a hold decides how it ends. On a reentrant lease, or one that joined an
// exported hold, Complete is the same as Release. If the first lease completes while reentrant
// leases remain, the key is completed when the last of them is released.
//
// The errors are those of [Lease.Release], with these additions:
//   - [ErrInvalidOption] if keep is out of range or result exceeds [MaxResult]. Nothing is released.
//   - After [ErrUnavailable] or [ErrDenied] the engine retries until keep has passed, and treats the
//     key as completed for its own callers meanwhile.
//   - After [ErrLost] a result is still stored if nobody else has the key.
//   - [ErrResultDropped] if the key was completed without the result.
func (l *Lease) Complete(ctx context.Context, result []byte, keep time.Duration) error {
	switch {
	case keep < 0 || keep > MaxKeep:
		return driver.Invalid("Complete", keep, "between 0 and 744h")
	case result != nil && keep < minResultKeep:
		return driver.Invalid("Complete with a result", keep, "between 5s and 744h")
	case len(result) > MaxResult:
		return driver.Invalid("Complete", fmt.Sprintf("a result of %d bytes", len(result)), "at most 16 MiB")
	}

	// The engine may need the result after Complete has returned.
	return l.release(ctx, driver.After{Keep: keep, Result: bytes.Clone(result)})
}

// releaseStep says how far releaseLocked got.
type releaseStep uint8

const (
	releaseDone releaseStep = iota
	releaseHandedOff
	releaseNeedsBackend
)

func (l *Lease) release(ctx context.Context, after driver.After) error {
	if l == nil || l.hold == nil {
		return nil
	}
	locks := l.locks

	// The Tracer is called before anything changes, so that the lock is still renewed if it blocks.
	locks.mu.Lock()
	span := l.releaseSpanLocked()
	if span != nil {
		locks.unlock()
		ctx = span.start(ctx)
		locks.mu.Lock()
	}

	step, err := l.releaseLocked(after)
	if step == releaseNeedsBackend && l.mayReleaseAsyncLocked() {
		l.hold.releaseAsyncLocked(ctx, span)
		locks.unlockAndNotify()
		return nil
	}
	if step == releaseNeedsBackend {
		call := l.hold.beginReleaseLocked()
		locks.unlock()
		others, backendErr := locks.callRelease(ctx, l.hold.Hold, call.after)
		locks.mu.Lock()
		err = l.hold.finishReleaseLocked(call, others, backendErr)
		locks.logFailedReleaseLocked(releaseFailed, l.Key(), err)
	}
	locks.unlockAndNotify()

	if span != nil {
		span.end(ctx, step == releaseHandedOff, err)
	}
	return err
}

// releaseLocked ends the lease, and does as much of the release as is possible without the backend.
func (l *Lease) releaseLocked(after driver.After) (releaseStep, error) {
	h := l.hold
	if err := l.checkHeldLocked(); l.released { // a lost lease must still be released once
		l.cancelLocked(ErrReleased) // Transfer leaves the context alive
		return releaseDone, err
	}
	l.released = true
	l.cancelLocked(ErrReleased)

	// An inner lease knows only a part of the work, which may yet fail.
	decidesOutcome := !l.reentrant && !h.isGuest()
	if decidesOutcome && after.Keep > 0 {
		h.after = &driver.After{Keep: after.Keep, Result: after.Result}
	}

	if h.lost != nil {
		h.storeLateResultLocked()
		if l.awaited {
			l.locks.lostInUse--
			l.locks.changed.Broadcast()
		}
		return releaseDone, h.lost
	}

	h.removeLeaseLocked(l)
	switch {
	case len(h.leases) > 0:
		if h.timelyLeases == 0 {
			h.stopRenewalLocked()
		}
		return releaseDone, nil
	case h.tryHandOffLocked():
		return releaseHandedOff, nil
	default:
		return releaseNeedsBackend, nil
	}
}

// releaseCall is the first call of the backend's Release for a hold.
type releaseCall struct {
	after      driver.After
	completion *completion // nil unless the key is being completed
	wakeups    uint32      // the key's generation when the call began
}

// beginReleaseLocked takes the hold out of service before the backend is called.
func (h *hold) beginReleaseLocked() releaseCall {
	ks := h.key
	h.detachLocked()
	ks.beginCallLocked()
	if h.Kind == Exclusive {
		ks.exclusiveReleases++
	}
	if ks.queue.size > 0 {
		ks.observeHolderLocked(ks.locks.now())
	}

	call := releaseCall{wakeups: ks.generations.wakeups}
	if h.after != nil {
		call.after, call.completion = *h.after, ks.addCompletionLocked(h)
	}
	return call
}

// finishReleaseLocked acts on the backend's reply, and returns the error for the caller. others
// says whether the backend has waiters for the key.
func (h *hold) finishReleaseLocked(call releaseCall, others bool, err error) error {
	ks := h.key
	ks.endCallLocked()
	if h.Kind == Exclusive {
		ks.exclusiveReleases--
	}
	if errors.Is(err, ErrUnavailable) {
		ks.lastFailure, ks.observedAt = err, ks.silentSince
	} else {
		ks.observeHolderLocked(ks.silentSince)
	}

	switch {
	case errors.Is(err, ErrUnavailable):
		h.endLocked(ErrReleased, "") // the engine finishes the release
	case errors.Is(err, ErrDenied):
		h.endLocked(fmt.Errorf("%w: %w", ErrLost, err), driver.ReasonDenied)
	case errors.Is(err, ErrLost):
		h.lost = err
		h.endLocked(err, lossReason(err))
	default:
		h.endLocked(ErrReleased, "")
	}
	h.followUpReleaseLocked(call, err)

	// If other processes wait, and the backend has not named a local waiter meanwhile, they go first.
	if others && ks.generations.wakeups == call.wakeups {
		ks.yielding = h.Kind == Exclusive
		ks.pollWithinLocked(yieldDelay)
	} else {
		ks.wakeFirstLocked()
	}
	ks.removeIfIdleLocked()

	if err == nil || err == driver.ErrLater {
		return nil
	}
	return keyError("release", h.Key.Name, err)
}

// followUpReleaseLocked starts the cleanups for whatever a release that ended with err left undone.
func (h *hold) followUpReleaseLocked(call releaseCall, err error) {
	ks, c := h.key, call.completion
	switch {
	case c != nil && isAny(err, ErrUnavailable, ErrDenied):
		c.failedAt = time.Now()
		c.startRetriesLocked()
		return
	case c != nil:
		c.removeLocked()
	case errors.Is(err, ErrUnavailable):
		ks.retryReleaseLocked(h)
	}

	if errors.Is(err, ErrResultDropped) {
		ks.locks.logResultDroppedLocked(h.Key.Name, len(call.after.Result))
	}
	if h.lost != nil && h.storeLateResultLocked() {
		return
	}

	// A duplicate of the Acquire may still arrive and lock the key again, unless the key stays
	// completed for longer than that can take.
	staysCompleted := h.lost == nil && call.after.Keep >= maxPacketDelay
	if h.grant.Repeated && !staysCompleted {
		ks.rollBackLocked(h.Hold, true)
	}
}

// storeLateResultLocked stores the result of a lost hold, unless another local caller has the key.
// A duplicate is better served by that result than by a second run. It reports whether it tries.
func (h *hold) storeLateResultLocked() bool {
	if h.after == nil || h.after.Result == nil {
		return false
	}

	ks := h.key.locks.keyStateLocked(h.Key) // h.key may have been removed since the loss
	if ks.isBlockedLocked() {
		return false
	}
	ks.addCompletionLocked(h).startRetriesLocked()
	h.after = nil // other leases of the hold are released later
	return true
}
