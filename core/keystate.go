package core

import (
	"maps"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/schedule"
)

// keyState is what this process knows about one key: its local holders, its local waiters, and the
// backend calls in flight for it.
//
// Invariants, whenever Locks.mu is free:
//   - A keyState is in Locks.keys for as long as it has a hold, a waiter, a completion, a call in
//     flight, an untried cleanup or a watch, or is yielding.
//   - holds contains exactly the holds that are neither released nor lost.
//   - If the first waiter is sleeping, something will wake it: the end of a local hold, release or
//     completion, or the poll timer. Wake-ups from the backend only make that sooner.
//   - Local state can refuse a caller, but only the backend or a hand-off can grant the lock.
//
// No operation takes time proportional to the number of holds or waiters, unless it affects them all.
type keyState struct {
	locks *Locks
	key   driver.Key

	holds           minHeap[*hold]   // earliest deadline first
	firstHold       [1]*hold         // backs holds, to save an allocation
	blocker         *hold            // the hold that excludes all other local callers, or nil
	completions     list[completion] // oldest first; one that has ended may be unlisted early
	byOwner         map[string]owned // holds and listed completions; built when it is first needed
	exclusiveHolds  int32            // the number of holds whose Kind is Exclusive
	openCompletions int32            // the completions that are not finished, listed or not

	queue           waitQueue
	generations     generations
	untriedCleanups []*firstTry // oldest first; the oldest is always unfinished

	callsInFlight     int32 // attempts and releases
	exclusiveReleases int32 // the releases among them that block every attempt

	// The evidence for obstacleLocked and retryDelayLocked.
	outageAttempts int32         // consecutive attempts that failed with ErrUnavailable
	refusals       int32         // refused attempts since the last grant, up to maxSilentPoll / silentPollStep
	lastFailure    error         // why an attempt last failed, unless one has succeeded since
	observedAt     instant       // when the key was last seen held, or the backend failing
	silentSince    instant       // since when calls have been in flight without a reply
	roundTrip      time.Duration // of the latest attempt that got a reply

	holderNote string // of the latest holder that blocked a caller; only for the Tracer

	stopWatch      func() // nil until the backend's Watch has returned
	watchCalls     int32  // calls of Watch or stopWatch that have not returned
	schedule.Place        // the first waiter's next poll
	watching       bool   // the backend sends wake-ups, or is about to
	yielding       bool   // other processes were waiting at the last release, and go first
}

// generations counts the events that can make a reply out of date. A waiter compares them before
// and after its attempt.
type generations struct {
	wakeups  uint32 // the key may have become free, so a refusal means nothing
	cleanups uint32 // a cleanup has run, and may have removed the cause of a refusal
	forces   uint32 // ForceRelease was called, so a grant may be gone
}

// keyStateLocked returns the state of key, and creates it if necessary.
func (locks *Locks) keyStateLocked(key driver.Key) *keyState {
	ks := locks.keys[key]
	if ks == nil {
		ks = &keyState{locks: locks, key: key}
		ks.holds = ks.firstHold[:0]
		locks.keys[key] = ks
		locks.maxKeys = max(locks.maxKeys, len(locks.keys))
	}
	return ks
}

// removeIfIdleLocked stops watching and polling a key that has no waiters, and deletes its state
// once nothing else needs it.
func (ks *keyState) removeIfIdleLocked() {
	if ks.queue.size > 0 || ks.yielding {
		return
	}
	ks.unwatchLocked()
	ks.locks.schedule.Remove(ks)

	hasHolder := len(ks.holds) > 0 || ks.openCompletions > 0
	hasCalls := ks.callsInFlight > 0 || ks.watchCalls > 0 || len(ks.untriedCleanups) > 0
	if !hasHolder && !hasCalls && ks.locks.keys[ks.key] == ks {
		ks.locks.deleteKeyLocked(ks.key)
	}
}

func (locks *Locks) deleteKeyLocked(key driver.Key) {
	delete(locks.keys, key)
	locks.changed.Broadcast()

	// A map never shrinks, so replace it after a burst.
	if locks.maxKeys > 1024 && len(locks.keys) < locks.maxKeys/8 {
		locks.keys = maps.Collect(maps.All(locks.keys))
		locks.maxKeys = len(locks.keys)
	}
}

// expireHoldsLocked ends the holds whose deadline has passed. Code that depends on the holds calls
// it first, because the clock decides and a timer may be late.
func (ks *keyState) expireHoldsLocked() {
	for len(ks.holds) > 0 && time.Until(ks.holds[0].deadline) <= 0 {
		ks.holds[0].expireLocked()
	}
}

// isBlockedLocked reports whether a local hold or completion excludes every new caller.
func (ks *keyState) isBlockedLocked() bool {
	return ks.blocker != nil || ks.activeCompletionLocked() != nil
}

// localRefusalLocked describes the hold or completion that blocks the key, or returns nil.
func (ks *keyState) localRefusalLocked() *NotAcquiredError {
	if c := ks.activeCompletionLocked(); c != nil {
		return c.refusal()
	}
	if h := ks.blocker; h != nil {
		return &NotAcquiredError{
			Key:         h.Key.Name,
			Fingerprint: h.Fingerprint,
			Note:        h.Note,
			RetryAfter:  max(0, time.Until(h.deadline)),
		}
	}
	return nil
}

// activeCompletionLocked returns the newest completion that has not expired, or nil.
func (ks *keyState) activeCompletionLocked() *completion {
	for {
		c := ks.completions.back()
		if c == nil || time.Until(c.until) > 0 {
			return c
		}
		c.unlistLocked() // so that the next caller need not pass it again
	}
}

// owned is what an owner token stands for in this process: a hold, and later perhaps a completion.
type owned interface {
	loseLocked(reason string, cause error)
}

// loseOwnerLocked ends the hold or completion that the backend has reported as lost.
func (ks *keyState) loseOwnerLocked(lost driver.Lost) {
	if target := ks.findOwnerLocked(lost.Owner); target != nil {
		target.loseLocked(lost.Reason, lost.Err)
	}
}

// findOwnerLocked returns the hold or completion of owner, or nil.
func (ks *keyState) findOwnerLocked(owner string) owned {
	if ks.byOwner == nil {
		ks.byOwner = make(map[string]owned, len(ks.holds))
		for _, h := range ks.holds {
			ks.byOwner[h.Owner] = h
		}
		for c := range ks.completions.all() {
			ks.byOwner[c.hold.Owner] = c
		}
	}
	return ks.byOwner[owner]
}

// holdsLocked returns all holds of the engine.
func (locks *Locks) holdsLocked() []*hold {
	holds := make([]*hold, 0, locks.activeHolds)
	for _, ks := range locks.keys {
		holds = append(holds, ks.holds...)
	}
	return holds
}
