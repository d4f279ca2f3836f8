package core

import (
	"context"
	"errors"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/schedule"
)

// completionBackoff is short because the result has to reach a backend that recovers before a
// duplicate from another process does.
const completionBackoff = 50 * time.Millisecond

// completion is the state of a key whose work is done, for as long as the backend may not know it.
// Local callers get its result in that time. If the release fails, or the lease was lost, it is
// also the cleanup that keeps trying to store the result.
type completion struct {
	key      *keyState
	node     listNode[completion]
	hold     driver.Hold
	result   []byte
	until    time.Time  // when the key is free again
	repeated bool       // see driver.Grant.Repeated
	trace    *holdTrace // nil without a Tracer

	tries    int
	failedAt time.Time // when the backend last failed; zero if it has not
	schedule.Place
}

// addCompletionLocked marks the key as completed with the result of h.
func (ks *keyState) addCompletionLocked(h *hold) *completion {
	c := &completion{
		key:      ks,
		hold:     h.Hold,
		result:   h.after.Result,
		until:    time.Now().Add(h.after.Keep),
		repeated: h.grant.Repeated,
		trace:    h.trace,
	}
	ks.openCompletions++
	ks.completions.pushBack(&c.node, c)
	if ks.byOwner != nil {
		ks.byOwner[h.Owner] = c
	}
	return c
}

// removeLocked removes a completion that needs no more backend calls.
func (c *completion) removeLocked() {
	c.unlistLocked()
	c.key.openCompletions--
}

// unlistLocked hides the completion from callers of the key.
func (c *completion) unlistLocked() {
	if c.node.isLinked() {
		c.key.completions.remove(&c.node)
		delete(c.key.byOwner, c.hold.Owner)
	}
}

// cancelLocked ends the completion early. Its next try frees the key instead of storing the result.
func (c *completion) cancelLocked() {
	c.until = time.Now()
	c.unlistLocked()
}

// forgetLocked drops a completion that the backend has forgotten, without a rollback. A call in
// flight may have stored it again, so in that case the next try frees the key.
func (c *completion) forgetLocked() {
	locks := c.key.locks
	if _, awaitsRetry := locks.schedule.When(c); !awaitsRetry {
		c.cancelLocked()
		return
	}

	locks.schedule.Remove(c)
	c.finishLocked()
}

// loseLocked implements owned. The work is over, so there is no loss to report.
func (c *completion) loseLocked(string, error) { c.cancelLocked() }

// refusal returns the error for a caller of the completed key. Acquire copies the result later.
func (c *completion) refusal() *NotAcquiredError {
	return &NotAcquiredError{
		Key:         c.hold.Key.Name,
		Completed:   true,
		Result:      c.result,
		Fingerprint: c.hold.Fingerprint,
		Note:        c.hold.Note,
		RetryAfter:  max(0, time.Until(c.until)),
	}
}

// startRetriesLocked stores the completion in the background.
func (c *completion) startRetriesLocked() {
	c.key.locks.completions++
	c.key.startCleanupLocked(c)
}

func (c *completion) onDueLocked() { c.key.locks.startRetryLocked(c) }

func (c *completion) try() {
	ks, locks := c.key, c.key.locks

	locks.mu.Lock()
	keep := time.Until(c.until)
	if keep <= 0 {
		// There is nothing left to store, but the lock itself may still exist.
		ks.rollBackLocked(c.hold, c.repeated)
		c.finishLocked()
		locks.unlock()
		return
	}
	locks.unlock()

	_, err := locks.callRelease(context.Background(), c.hold, driver.After{Keep: keep, Result: c.result, Late: true})

	locks.mu.Lock()
	defer locks.unlock()
	c.tries++
	if c.tries == 1 { // after a loss or behind a fallback, nothing has reported a failure yet
		locks.logFailedReleaseLocked(releaseFailed, c.hold.Key.Name, err)
	}
	if errors.Is(err, ErrResultDropped) {
		locks.logResultDroppedLocked(c.hold.Key.Name, len(c.result))
	}
	if !c.needsRetryLocked(err) || locks.state == engineClosed {
		c.finishLocked()
		return
	}

	// The work is done whenever the backend learns of it, so local waiters need not wait for that.
	if active := ks.activeCompletionLocked(); active != nil {
		ks.rejectSleepersLocked(func() error { return active.refusal() })
	}
	locks.scheduleRetryLocked(c, c.retryDelay(err), locks.completions, c.until)
}

// needsRetryLocked reports whether a try that ended with err must be repeated.
func (c *completion) needsRetryLocked(err error) bool {
	if isAny(err, ErrUnavailable, ErrDenied) {
		c.failedAt = time.Now()
		return true
	}

	// ErrTaken is not final for a minute after an outage. The holder may be an abandoned Acquire that
	// the server executed late and that will be rolled back. Nor is it final on the first try, when
	// the holder may be a local attempt that is being rolled back because of this completion.
	return errors.Is(err, driver.ErrTaken) && (c.tries == 1 || time.Since(c.failedAt) < maxPacketDelay)
}

func (c *completion) retryDelay(err error) time.Duration {
	if errors.Is(err, ErrDenied) {
		return maxCleanupBackoff // an operator has to fix that
	}

	// A large result must leave bandwidth for other calls.
	perSize := time.Duration(len(c.result)) * time.Microsecond
	return completionBackoff + min(perSize, maxCleanupBackoff)
}

// finishLocked ends the retries. From then on the backend decides who gets the key.
func (c *completion) finishLocked() {
	ks := c.key
	c.removeLocked()
	ks.locks.completions--
	ks.locks.changed.Broadcast()

	ks.wakeFirstLocked()
	ks.removeIfIdleLocked()
}
