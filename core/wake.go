package core

import (
	"errors"
	"math/rand/v2"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

const (
	// yieldDelay is how long local waiters hold back after a release if other processes are waiting.
	yieldDelay = 3 * time.Millisecond

	// missedWakeupDelay is how soon the first waiter polls after a wake-up for somebody else, in
	// case that waiter's process has died.
	missedWakeupDelay = 50 * time.Millisecond

	// A key whose release is not announced is polled after about silentPollStep, because most locks are
	// short. Each refusal since the key's last grant adds a step, up to maxSilentPoll.
	silentPollStep = 4 * time.Millisecond
	maxSilentPoll  = 100 * time.Millisecond

	// fairHeartbeat is how often a fair waiter repeats its attempt to keep its place in the queue.
	fairHeartbeat = 300 * time.Millisecond

	// obstacleRecheck is how often a waiter whose wait is over checks whether a reply has arrived.
	obstacleRecheck = 5 * time.Millisecond

	// waitStartTimeout is how long a waiter that is still in the Tracer's WaitStart may hold up the
	// queue. It is less than replyTimeout, so that the delay is not mistaken for a silent backend.
	waitStartTimeout = 25 * time.Millisecond

	// wakeFanOut is how many waiters each success wakes when several can succeed. The number of
	// attempts doubles with each round trip, so a thousand waiters are served in ten.
	wakeFanOut = 2
)

// prepareSleepLocked prepares the waiter to sleep until it is woken or its wait is over. A fair
// waiter also wakes itself after heartbeat.
func (w *waiter) prepareSleepLocked(heartbeat time.Duration) {
	w.key.queue.markSleeping(w)
	w.hasWaited = true
	w.tracePrepareSleepLocked()

	timers := w.locks.schedule
	if w.class == classFair && heartbeat < w.wait-time.Since(w.arrived) {
		timers.Set(w, time.Now().Add(heartbeat))
	} else if w.wait != Forever {
		timers.Set(w, w.arrived.Add(w.wait))
	}
}

// onDueLocked handles the end of the waiter's wait, a fair waiter's heartbeat, or waitStartTimeout.
func (w *waiter) onDueLocked() {
	ks := w.key
	ks.expireHoldsLocked()
	if w.state == attempting {
		if w.isInWaitStartLocked() {
			w.evictLocked()
		}
		return // it checks its time when the reply arrives
	}

	// A waiter that has only been yielding gets one attempt, because the key may well be free.
	if w.hasTimeLeft() || ks.yielding && w.attempts == 0 {
		w.wakeLocked()
		return
	}

	// If the reply to another waiter's attempt is outstanding, neither "busy" nor "unavailable" is
	// known to be true. Wait a little longer for the reply, or for the silence to be conclusive.
	obstacle := w.obstacleLocked()
	if obstacle == nil {
		if time.Since(w.arrived)-w.wait < driver.TripLimit {
			w.locks.schedule.Set(w, time.Now().Add(obstacleRecheck))
			return
		}
		obstacle = errNoReply
	}
	w.wakeup <- w.failLocked(w.timeoutError(obstacle))
}

// wakeLocked makes the waiter attempt, unless it already does.
func (w *waiter) wakeLocked() {
	if w.state == attempting {
		w.missedWakeup = true
		return
	}
	w.sendAttemptLocked()
}

// sendAttemptLocked tells a sleeping waiter to attempt.
func (w *waiter) sendAttemptLocked() {
	w.startAttemptLocked()
	w.wakeup <- transition{step: stepAttempt}

	if w.isInWaitStartLocked() {
		w.locks.schedule.Set(w, w.locks.timeOf(w.trace.waitStartAt).Add(waitStartTimeout))
	}
}

// evictLocked removes a waiter that was told to attempt but is blocked in the Tracer, so that the
// next one gets the wake-up. It joins the back of the queue when the Tracer returns.
func (w *waiter) evictLocked() {
	<-w.wakeup // it cannot have received that, because it takes mu after WaitStart
	w.key.cancelCallLocked()
	w.failLocked(nil)

	w.Turn = ""
	w.wakeup <- transition{step: stepEnter}
}

// rejectSleepersLocked fails all sleeping waiters, each with its own result of newError. Waiters
// that are attempting find out when their reply arrives.
func (ks *keyState) rejectSleepersLocked(newError func() error) {
	for {
		w := ks.queue.oldestSleeper(func(*waiterGroup) bool { return true })
		if w == nil {
			return
		}
		w.wakeup <- w.failLocked(newError())
	}
}

// beginWakeLocked records that the key may have become free, and reports whether an attempt could
// succeed now. If not, the end of what blocks the key causes another wake-up.
func (ks *keyState) beginWakeLocked() bool {
	ks.generations.wakeups++
	return ks.queue.size > 0 && ks.exclusiveReleases == 0 && ks.locks.state == engineOpen && !ks.isBlockedLocked()
}

// wakeFirstLocked wakes the first ordinary waiter, because the key may be free.
func (ks *keyState) wakeFirstLocked() {
	if first := ks.queue.first(); ks.beginWakeLocked() && first != nil {
		first.wakeLocked()
	}
}

// wakeMoreLocked wakes more ordinary waiters after a grant that they may be able to share.
func (ks *keyState) wakeMoreLocked() {
	// The first waiter always tries. The others try only if there could be a permit for everyone
	// ahead of them as well, because they would otherwise race those waiters for it.
	ks.fanOutLocked(classOrdinary, func(w *waiter) bool { return w == ks.queue.first() || w.mayHaveRoomLocked() })
}

// wakeMoreFairLocked wakes more fair waiters after a fair grant in a mode that they can share. This
// only saves round trips: the backend wakes fair waiters too, but one at a time.
func (ks *keyState) wakeMoreFairLocked(kind Kind) {
	ks.fanOutLocked(classFair, func(w *waiter) bool { return w.Kind == kind && w.mayHaveRoomLocked() })
}

// wakeForResultLocked wakes more ordinary waiters to learn that the key is completed.
func (ks *keyState) wakeForResultLocked() {
	ks.fanOutLocked(classOrdinary, func(*waiter) bool { return true })
}

// fanOutLocked wakes up to wakeFanOut sleeping waiters in order, and stops at one that is not ready.
func (ks *keyState) fanOutLocked(class waiterClass, ready func(*waiter) bool) {
	if !ks.beginWakeLocked() {
		return
	}
	for range wakeFanOut {
		w := ks.queue.oldestSleeper(func(g *waiterGroup) bool { return g.class == class })
		if w == nil || !ready(w) {
			return
		}
		w.wakeLocked()
	}
}

// mayHaveRoomLocked reports whether this process's own holds and calls leave a permit for w.
func (w *waiter) mayHaveRoomLocked() bool {
	return w.Kind != Limited || len(w.key.holds)+int(w.key.callsInFlight) < w.Limit
}

// wakeLargerLimitLocked is called when there was no permit under limit. It wakes the first waiter
// with a larger limit, which would otherwise be stuck behind a waiter that cannot succeed.
func (ks *keyState) wakeLargerLimitLocked(limit int) {
	hasLargerLimit := func(g *waiterGroup) bool { return g.limit > limit && g.class != classBacklog }
	if w := ks.queue.oldestSleeper(hasLargerLimit); w != nil {
		w.wakeLocked()
	}
}

// promoteBacklogLocked lets the first waiter of the backlog take the place of a fair waiter that
// has left.
func (ks *keyState) promoteBacklogLocked() {
	w := ks.queue.listOf(classBacklog).front()
	if w == nil || ks.locks.state != engineOpen {
		return
	}

	wasSleeping := w.state == sleeping
	ks.queue.remove(w)
	ks.queue.add(w)
	if wasSleeping {
		w.sendAttemptLocked()
	}
}

// handleWakeup is called by the backend when the key may be free for the waiter with the given
// ticket, or for anyone if ticket is "".
func (ks *keyState) handleWakeup(ticket string) {
	ks.locks.mu.Lock()
	defer ks.locks.unlock()

	if ticket == "" {
		for w := range ks.queue.all(classFair) {
			ks.generations.wakeups++
			w.wakeLocked()
		}
	} else if w := ks.queue.fairWaiter(ticket); w != nil {
		ks.generations.wakeups++
		w.wakeLocked()
	}

	switch first := ks.queue.first(); {
	case first == nil:
	case ticket == "" || ticket == first.Turn:
		ks.wakeFirstLocked()
	default:
		// The named waiter may be dead, and a waiter without a ticket is never named.
		ks.pollWithinLocked(missedWakeupDelay)
	}
}

// watchLocked subscribes to the backend's wake-ups. The backend sends one as soon as it listens,
// so a release before that is not missed.
func (ks *keyState) watchLocked() {
	if ks.watching {
		return
	}
	ks.watching = true
	ks.watchCalls++

	ks.locks.afterUnlock(func() {
		stop := ks.locks.callWatch(ks.key, ks.handleWakeup)
		ks.locks.mu.Lock()
		defer ks.locks.unlock()
		ks.watchCalls--
		ks.stopWatch = stop
		ks.removeIfIdleLocked() // the waiters may have left meanwhile
	})
}

// unwatchLocked ends the subscription. The key state stays until that is done, because Close closes
// the backend as soon as no key state is left.
func (ks *keyState) unwatchLocked() {
	stop := ks.stopWatch
	if stop == nil {
		return
	}
	ks.watching, ks.stopWatch = false, nil
	ks.watchCalls++

	ks.locks.afterUnlock(func() {
		stop()
		ks.locks.mu.Lock()
		defer ks.locks.unlock()
		ks.watchCalls--
		ks.removeIfIdleLocked()
	})
}

// pollWithinLocked makes the first waiter attempt after d at the latest.
func (ks *keyState) pollWithinLocked(d time.Duration) {
	at := time.Now().Add(d)
	if due, ok := ks.locks.schedule.When(ks); !ok || at.Before(due) {
		ks.locks.schedule.Set(ks, at)
	}
}

// onDueLocked polls the key, in case a wake-up was lost or the holder's TTL has ended.
func (ks *keyState) onDueLocked() {
	ks.yielding = false
	ks.wakeFirstLocked()
	ks.removeIfIdleLocked()
}

// retryDelayLocked returns how long to wait for a wake-up after an attempt has failed with err.
// waitLeft is what remains of that waiter's wait.
func (ks *keyState) retryDelayLocked(err error, waitLeft time.Duration) time.Duration {
	poll := time.Until(alignToGrid(time.Now().Add(between(time.Second, 3*time.Second))))

	if busy := asBusy(err); busy != nil {
		if busy.Silent {
			mean := time.Duration(max(ks.refusals, 1)) * silentPollStep
			poll = between(mean/2, mean*3/2)
		}
		if busy.RetryAfter > 0 {
			poll = min(poll, busy.RetryAfter+time.Millisecond)
		}
		return poll
	}

	var quarantine *QuarantineError
	if errors.As(err, &quarantine) && quarantine.RetryAfter > 0 {
		return min(poll, quarantine.RetryAfter)
	}
	return ks.outageBackoffLocked(waitLeft)
}

const (
	// The backoff while the backend is unavailable starts at minOutageBackoff and doubles. It stops
	// at usualOutageBackoff, or later, up to maxOutageBackoff, if many keys and waiters share the
	// backend. A reconnecting backend wakes all waiters, so a long backoff rarely delays recovery.
	// Half of minOutageBackoff exceeds the 100 ms in which a fallback counts failures as one.
	minOutageBackoff   = 250 * time.Millisecond
	usualOutageBackoff = time.Second
	maxOutageBackoff   = 5 * time.Second

	// firstPollInOutage is how soon a waiter that has not failed yet gets an attempt.
	firstPollInOutage = 125 * time.Millisecond

	// retrySpacing is the time that each retrying key or cleanup adds to the backoff of all. It keeps
	// the total near 2,000 calls a second.
	retrySpacing = 500 * time.Microsecond
)

func (ks *keyState) outageBackoffLocked(waitLeft time.Duration) time.Duration {
	retriers := len(ks.locks.keys)
	if ks.queue.index != nil {
		retriers += ks.queue.index.fairCount
	}
	limit := min(max(usualOutageBackoff, time.Duration(retriers)*retrySpacing), maxOutageBackoff)

	// A server that refused writes sends no wake-up when it accepts them again. The backoff shrinks
	// towards the end of the wait, so that the waiter does not sleep through its last chance.
	limit = min(limit, max(waitLeft/4, minOutageBackoff))

	doublings := min(max(ks.outageAttempts-1, 0), 8)
	backoff := min(minOutageBackoff<<doublings, limit)
	return between(backoff/2, backoff)
}

// heartbeatDelay returns how long a fair waiter sleeps after err, given the key's retry delay.
func heartbeatDelay(err error, retryDelay time.Duration) time.Duration {
	switch busy := asBusy(err); {
	case busy == nil:
		return max(fairHeartbeat, retryDelay) // the backend is unavailable
	case busy.Silent:
		return min(fairHeartbeat, retryDelay) // no wake-up will come
	default:
		return fairHeartbeat
	}
}

// between returns a random duration in [low, high).
func between(low, high time.Duration) time.Duration { return low + rand.N(high-low) }
