package memory

import (
	"bytes"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/schedule"
)

// lock is the state of one key. All its holders have the same lock mode.
type lock struct {
	name    string
	holders claimSet
	queue   *waitQueue // nil until somebody waits
	done    *claim     // the completion that excludes new holders, or nil; never modified

	schedule.Place // when the lock is next checked for expired claims
}

func (l *lock) waiters() int {
	if l.queue == nil {
		return 0
	}
	return l.queue.len()
}

func (l *lock) dropExpired(now time.Time) {
	for c := l.holders.expired(now); c != nil; c = l.holders.expired(now) {
		l.holders.remove(c)
	}
	for l.waiters() > 0 && l.queue.expired(now) != nil {
		l.queue.dequeue(l.queue.expired(now).Turn)
	}
	if l.done != nil && !now.Before(l.done.deadline) {
		l.done = nil
	}
}

// admits reports whether h fits beside the holders and behind earlier waiters.
func (l *lock) admits(h driver.Hold, now time.Time) bool {
	holder := l.holders.first(earliestFirst)
	if l.done != nil || holder != nil && holder.Kind != h.Kind {
		return false
	}

	holders := l.holders.len()
	mutexTaken := h.Kind == driver.Exclusive && holders > 0
	permitsTaken := h.Kind == driver.Limited && holders >= h.Limit
	if mutexTaken || permitsTaken {
		return false
	}

	// A hold with a token has been granted by another backend, so waiters do not count.
	return l.waiters() == 0 || h.Fence > 0 || !l.queue.blocks(h, holders, now)
}

func (l *lock) addHolder(h driver.Hold, deadline time.Time) {
	l.holders.add(&claim{Hold: h, id: h.Owner, deadline: deadline})
}

// extend makes a holder last at least h.TTL from now.
func (l *lock) extend(holder *claim, h driver.Hold, now time.Time) {
	holder.Fence = max(holder.Fence, h.Fence)
	if deadline := now.Add(h.TTL); deadline.After(holder.deadline) {
		l.holders.setDeadline(holder, deadline)
	}
}

func (l *lock) enqueue(h driver.Hold, deadline time.Time) {
	if l.queue == nil {
		l.queue = new(waitQueue)
	}
	l.queue.enqueue(h, deadline)
}

func (l *lock) dequeue(turn string) bool { return l.waiters() > 0 && l.queue.dequeue(turn) }

func (l *lock) isHeldExclusively() bool {
	holder := l.holders.first(earliestFirst)
	return holder != nil && holder.Kind == driver.Exclusive
}

// nextTurn returns the turn to wake, which is "" for everybody.
func (l *lock) nextTurn(now time.Time) string {
	if l.done != nil || l.waiters() == 0 {
		return ""
	}

	// Only readers enter together. Waking all waiters for one permit would cost a call for each.
	if next := l.queue.next(l.holders.len(), now); next != nil && next.Kind != driver.Shared {
		return next.Turn
	}
	return ""
}

// release ends h and stores the completion that after asks for. It reports whether waiters are
// affected.
func (l *lock) release(h driver.Hold, after driver.After, now time.Time) (changed bool, err error) {
	deadline := now.Add(after.Keep)

	switch holder := l.holders.find(h.Owner); {
	case holder != nil:
		l.holders.remove(holder)
	case l.done != nil && l.done.Owner == h.Owner: // a retry of the same call
		return false, nil
	case !after.Late || l.holders.len() > 0:
		return false, l.lossError()
	case l.done != nil:
		// Another owner has completed the work too, and its result stays.
		if deadline.After(l.done.deadline) {
			l.done = &claim{Hold: l.done.Hold, deadline: deadline, result: l.done.result}
		}
		return false, nil
	}

	if after.Keep > 0 && (l.done == nil || deadline.After(l.done.deadline)) {
		l.done = &claim{Hold: h, deadline: deadline, result: after.Result}
	}
	return true, nil
}

// lossError returns the error for a caller that is not a holder.
func (l *lock) lossError() error {
	if l.holders.len() > 0 || l.done != nil {
		return driver.ErrTaken
	}
	return driver.ErrGone
}

// refusal describes what excludes h.
func (l *lock) refusal(h driver.Hold, now time.Time) error {
	refusal := &driver.NotAcquiredError{Key: h.Key.Name}

	obstacle := l.holders.first(earliestFirst)
	switch {
	case obstacle != nil && obstacle.Kind == driver.Shared: // all readers must leave
		obstacle = l.holders.first(latestFirst)
	case obstacle == nil && l.done != nil:
		obstacle = l.done
		refusal.Completed, refusal.Result = true, bytes.Clone(l.done.result)
	case obstacle == nil: // only earlier waiters
		return refusal
	}

	refusal.RetryAfter = obstacle.deadline.Sub(now)
	refusal.Fingerprint, refusal.Note = obstacle.Fingerprint, obstacle.Note
	return refusal
}

// describe fills in what Inspect reports about the lock.
func (l *lock) describe(info *driver.Info, now time.Time) {
	info.Held, info.Waiters = l.holders.len() > 0, l.waiters()
	if info.Waiters > 0 {
		for _, w := range l.queue.head(driver.MostInLine) {
			info.Line = append(info.Line, driver.ReadTurn(w.Turn))
		}
	}

	holders := byArrival(l.holders.all())
	if l.done != nil && !info.Held {
		info.Completed, info.Answer = true, len(l.done.result)
		holders = []*claim{l.done}
	}
	for _, c := range holders {
		info.Kind = c.Kind
		info.Holders = append(info.Holders, driver.Holder{
			Label: c.Label, Note: c.Note, Since: c.Since, Remaining: c.deadline.Sub(now), Fence: c.Fence, Count: 1,
		})
	}
}

func (l *lock) clone() *lock {
	twin := &lock{name: l.name, done: l.done}
	for _, c := range byArrival(l.holders.all()) {
		twin.addHolder(c.Hold, c.deadline)
	}
	if l.waiters() > 0 {
		for _, w := range byArrival(l.queue.all()) {
			twin.enqueue(w.Hold, w.deadline)
		}
	}
	return twin
}
