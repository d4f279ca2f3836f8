package core

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/schedule"
)

// hold is what the backend has granted to an owner, with the leases that stand on it: one, and one more for each re-entry.
type hold struct {
	driver.Hold
	line   *line
	leases []*Lease // not released yet, the oldest first
	own    Lease    // the first, made with the hold; later ones have memory of their own
	one    [1]*Lease

	grant          driver.Grant  // that it stands on
	trip           time.Duration // from Since until that was there
	deadline       time.Time     // when it ends unless it is renewed
	renew          bool
	renewing       bool // a renewal is under way
	bound          bool // it is not handed on: it was extended or exported, or the next fence has to be the store's
	complete       bool // released, and stays in line until the backend has the answer
	schedule.Place      // when it is next looked at

	trouble error         // why the latest renewal failed; nil when it did not
	lost    error         // why it has ended before its release; nil when it has not
	after   *driver.After // what is to become of the key: free, or what one of the leases has asked for

	began  time.Time // of the first lease
	tracer Tracer    // the first lease's; nil: none
	mark   any       // what the Tracer keeps with it
}

// free is what becomes of most keys.
var free = &driver.After{}

// deadline is when a hold ends at the latest that was asked for at sent: clocks may differ by 1 % and 2 ms.
func deadline(sent time.Time, ttl time.Duration) time.Time {
	return sent.Add(ttl - ttl/100 - 2*time.Millisecond)
}

// hold begins what the backend has granted to c, and returns its lease. mu is locked, as in all that follows.
func (l *line) hold(c *caller, grant driver.Grant) *Lease {
	now := time.Now()
	h := &hold{Hold: c.Hold, line: l, grant: grant, trip: now.Sub(c.Since), deadline: deadline(c.Since, c.TTL), renew: c.renew,
		bound: c.Join != "" || grant.Ahead, after: free}
	h.Fence = grant.Fence
	h.leases = h.one[:0]
	l.holds, l.heard = append(l.holds, h), nil
	h.plan()
	lease := h.begin(c, now)
	if !grant.Open {
		l.forgotten(h)
	}
	if h.Kind != Exclusive || grant.Open {
		l.call(2)
	}
	return lease
}

// forgotten ends the holds beside which the backend would not have granted h: it has lost its memory. Answers may overtake each
// other: if another has a greater fence, it is h that the backend has forgotten.
func (l *line) forgotten(h *hold) {
	for i := len(l.holds) - 1; i >= 0; i-- { // one that ends is taken out
		old := l.holds[i]
		together := h.Join != "" && (h.Fence == old.Fence || h.Fence == 0) // they share a hold, or nobody can tell
		if old == h || old.grant.Open || together || h.Kind != Exclusive && old.Kind != Exclusive {
			continue
		}
		if h.Fence > 0 && old.Fence > h.Fence {
			old = h
		}
		old.lose("deleted", fmt.Errorf("%w: the backend has granted %s anew", ErrLost, driver.Quote(l.key.Name)))
	}
}

// begin has c's lease be the first of the hold.
func (h *hold) begin(c *caller, now time.Time) *Lease {
	h.began, h.tracer, h.mark = now, c.tracer, nil
	h.line.locks.held++
	if h.tracer != nil {
		h.tracer.HoldStart(h.start())
	}
	return h.lease(c)
}

// lease adds a lease for c.
func (h *hold) lease(c *caller) *Lease {
	lease := &h.own
	if lease.locks != nil {
		lease = new(Lease)
	}
	*lease = Lease{locks: c.locks, hold: h, fence: h.Fence, parent: c.ctx, outer: c.outer}
	h.leases = append(h.leases, lease)
	if c.maxHold > 0 {
		first := len(h.leases) == 1
		lease.maxHold = time.AfterFunc(c.maxHold, func() { lease.overdue(first) })
	}
	return lease
}

// handOn gives the hold to the first in line instead of back to the backend, if it is young and that one asked for the same. ctx is the
// Release's.
func (h *hold) handOn(ctx context.Context) bool {
	l := h.line
	next, now := l.first(), time.Now()
	age := now.Sub(h.Since) - h.trip
	if next == nil || next.asks || l.locks.closed || h.bound || h.after.Keep > 0 || age > handOn || !now.Before(h.deadline) {
		return false
	}
	asked := next.Hold
	asked.Key, asked.Owner, asked.Since, asked.Turn, asked.Fence = h.Key, h.Owner, h.Since, h.Turn, h.Fence
	if asked != h.Hold || h.Kind != Exclusive || h.Fair {
		return false
	}
	if h.Fence > 0 {
		// At most one fence for each µs since the grant, so that the server's clock stays ahead of them.
		if h.Fence-h.grant.Fence >= age.Microseconds() {
			return false
		}
		h.Fence++
	}
	l.leave(next)
	if h.Turn == "" {
		h.Turn = next.Turn // the release takes it out of the backend's line
	} else if next.Turn != "" {
		l.cleanUp(&cleanup{hold: next.Hold})
	}
	if h.renew != next.renew {
		h.renew = next.renew
		h.plan()
	}
	h.end(ErrReleased, "")
	h.tellRelease(ctx, true, nil)
	next.story.HandOff = true
	next.wake <- verdict{lease: h.begin(next, now)}
	return true
}

// over tells whether the hold has ended.
func (h *hold) over() bool { return h.lost != nil || len(h.leases) == 0 }

// expire ends a hold whose deadline has passed.
func (h *hold) expire() {
	if h.renewing && h.trouble == nil {
		h.trouble = errSilent
	}
	if h.trouble != nil {
		h.lose("unavailable", fmt.Errorf("%w: %s could not be renewed in time: %w", ErrLost, driver.Quote(h.Key.Name), h.trouble))
		return
	}
	h.lose("expired", fmt.Errorf("%w: %s expired", ErrLost, driver.Quote(h.Key.Name)))
}

// lose is the one way in which a hold ends that was not released.
func (h *hold) lose(reason string, why error) {
	if h.over() {
		return
	}
	h.line.locks.lostOne(h, reason)
	h.lost = why
	for _, lease := range h.leases {
		lease.end(why)
	}
	h.end(why, reason)
	h.remove()
	h.line.call(1)
	h.line.cleanUp(&cleanup{hold: h.Hold, unsure: h.grant.Repeated}) // a renewal may be on its way, and keep the key for a TTL
}

// forget has this process not remember any more that the work is done, which the backend may not know yet.
func (h *hold) forget() {
	if h.complete {
		h.deadline = time.Now()
	}
}

// end closes the books on a hold: it was released, handed on, or lost.
func (h *hold) end(cause error, reason string) {
	locks := h.line.locks
	h.tellEnd(cause, reason)
	locks.held--
	locks.ended.Broadcast()
}

// remove takes the hold out of its line and the schedule.
func (h *hold) remove() {
	l := h.line
	l.left = time.Now().UnixNano()
	l.locks.schedule.Remove(h)
	if i := slices.Index(l.holds, h); i >= 0 {
		l.holds = slices.Delete(l.holds, i, i+1)
	}
}

// refusal is what those are told whom the hold keeps out.
func (h *hold) refusal() *NotAcquiredError {
	busy := &NotAcquiredError{Key: h.Key.Name, Fingerprint: h.Fingerprint, Note: h.Note, RetryAfter: max(0, time.Until(h.deadline))}
	if h.complete {
		busy.Completed, busy.Result = true, h.after.Result // Acquire copies it: it may be large, and mu is locked
	}
	return busy
}
