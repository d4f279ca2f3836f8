package core

import "time"

// cleanup is a call of the backend's Release that no caller waits for: a rollback or a completion.
// It is retried until it has had its effect.
type cleanup interface {
	scheduled

	// try calls the backend once, and then finishes or schedules a retry. mu must not be held.
	try()
}

const (
	// maxPacketDelay is how long a request may still reach the backend after it was given up.
	maxPacketDelay = time.Minute

	// maxCleanupBackoff is the longest delay between two tries, unless thousands are pending.
	maxCleanupBackoff = 5 * time.Second
)

// firstTry tracks the first try of a cleanup. Until that is over, the key may be occupied by
// something that nobody holds.
type firstTry struct {
	finished bool
	barrier  chan struct{} // closed when this try and all earlier ones of the key have finished
}

// startCleanupLocked runs the first try of c in the background.
func (ks *keyState) startCleanupLocked(c cleanup) {
	first := ks.beginFirstTryLocked()

	ks.locks.afterUnlock(func() {
		go func() {
			c.try()
			ks.locks.mu.Lock()
			defer ks.locks.unlock()
			ks.finishFirstTryLocked(first)
		}()
	})
}

func (ks *keyState) beginFirstTryLocked() *firstTry {
	first := &firstTry{barrier: make(chan struct{})}
	ks.untriedCleanups = append(ks.untriedCleanups, first)
	return first
}

func (ks *keyState) finishFirstTryLocked(first *firstTry) {
	first.finished = true
	ks.generations.cleanups++
	for len(ks.untriedCleanups) > 0 && ks.untriedCleanups[0].finished {
		close(ks.untriedCleanups[0].barrier)
		ks.untriedCleanups = ks.untriedCleanups[1:]
	}
	ks.removeIfIdleLocked()
}

// cleanupBarrierLocked returns a channel that is closed when all current cleanups of the key have
// been tried once, or nil if they have.
func (ks *keyState) cleanupBarrierLocked() <-chan struct{} {
	if n := len(ks.untriedCleanups); n > 0 {
		return ks.untriedCleanups[n-1].barrier
	}
	return nil
}

// scheduleRetryLocked schedules the next try of c after delay, but no later than until. The delay
// grows with the number of pending cleanups, so that they do not swamp a backend that recovers.
func (locks *Locks) scheduleRetryLocked(c cleanup, delay time.Duration, pending int, until time.Time) {
	delay = max(delay, time.Duration(pending)*retrySpacing)
	locks.schedule.Set(c, time.Now().Add(min(delay, time.Until(until))))
}

// startRetryLocked runs a scheduled try of c in the background.
func (locks *Locks) startRetryLocked(c cleanup) {
	locks.afterUnlock(func() { go c.try() })
}
