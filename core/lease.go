package core

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// Lease is the right to work on a key until Release, or until it is lost. All methods may be called concurrently,
// and on a nil Lease, which stands for a lock that was not needed.
type Lease struct {
	locks  *Locks
	hold   *hold
	fence  int64
	parent context.Context // Acquire's
	outer  *Lease          // the innermost lease under which Acquire was called

	// Guarded by Locks.mu.
	released bool
	spent    bool  // its WithMaxHold is over
	ended    error // why its context has ended; nil while it has not
	maxHold  *time.Timer
	ctx      context.Context // made when it is first asked for: most short holds never do
	cancel   context.CancelCauseFunc
}

// Key returns the key as it was given to Acquire.
func (l *Lease) Key() string {
	if l == nil || l.hold == nil {
		return ""
	}
	return l.hold.Key.Name
}

// Kind returns the lock mode in which the key is held. A reentrant lease reports the mode of the
// lease that it re-entered. A nil Lease reports [Exclusive].
func (l *Lease) Kind() Kind {
	if l == nil || l.hold == nil {
		return Exclusive
	}
	return l.hold.Kind
}

// Owner returns the owner token: 32 hexadecimal digits. It is what the backend checks before it frees or extends,
// so it is a secret; keep it out of logs.
func (l *Lease) Owner() string {
	if l == nil || l.hold == nil {
		return ""
	}
	return l.hold.Owner
}

// Backend returns the name of the backend.
func (l *Lease) Backend() string {
	if l == nil || l.hold == nil {
		return ""
	}
	return l.locks.backend.Name()
}

// Fence returns the fencing token: greater than that of every earlier lease on the key. A store that refuses a
// write with a smaller fence than the greatest it has seen is safe from holders that were paused past their lease.
// 0: this backend, or a fallback in its stead, cannot fence. docs/safety.md has the exceptions to the order, such as a
// lease that is handed on just as Redis loses its key.
//
// Source: https://martin.kleppmann.com/2016/02/08/how-to-do-distributed-locking.html
func (l *Lease) Fence() int64 {
	if l == nil {
		return 0
	}
	return l.fence
}

// Deadline returns when the lease ends unless it is extended: by this process's clock, counted from before the
// command was sent, less what clocks may drift. Renewals move it on.
func (l *Lease) Deadline() time.Time {
	if l == nil || l.hold == nil {
		return time.Time{}
	}
	l.locks.mu.Lock()
	defer l.locks.unlock()
	return l.hold.deadline
}

// Remaining returns how long the lease still runs unless it is extended; 0 once it was released or lost.
func (l *Lease) Remaining() time.Duration {
	if l == nil || l.hold == nil {
		return 0
	}
	l.locks.mu.Lock()
	defer l.locks.unlock()
	if l.released || l.hold.over() {
		return 0
	}
	return max(0, time.Until(l.hold.deadline))
}

// Degraded tells whether the lease is held without the store, by a fallback: other processes may hold the key too.
// It may turn true while the lease is held.
func (l *Lease) Degraded() bool {
	if l == nil || l.hold == nil {
		return false
	}
	l.locks.mu.Lock()
	defer l.locks.unlock()
	return l.hold.grant.Degraded != ""
}

// Context returns a child of Acquire's context that ends with the lease; FromContext finds the lease in it.
// context.Cause tells why it ended: ErrReleased, ErrLost, ErrMaxHold, ErrClosed, or the parent's cause. Work done
// under the lock should run under it. The end of the parent does not release the lease.
func (l *Lease) Context() context.Context {
	if l == nil || l.parent == nil {
		return context.Background()
	}
	l.locks.mu.Lock()
	defer l.locks.unlock()
	if l.ctx == nil {
		l.ctx, l.cancel = context.WithCancelCause(context.WithValue(l.parent, leaseKey{}, l))
		if l.ended != nil {
			l.cancel(l.ended)
		}
	}
	return l.ctx
}

// end ends the lease's context, once. mu is locked: no code of the user's runs in here.
func (l *Lease) end(cause error) {
	if l.maxHold != nil && cause != ErrClosed { // Close waits for the work, and renews until then
		l.maxHold.Stop()
	}
	if l.ended != nil {
		return
	}
	l.ended = cause
	if l.cancel != nil {
		l.cancel(cause)
	}
}

// overdue ends the lease's context after WithMaxHold. first: it has re-entered no other.
func (l *Lease) overdue(first bool) {
	l.locks.mu.Lock()
	defer l.locks.unlock()
	h := l.hold
	if l.released || h.over() {
		return
	}
	l.end(ErrMaxHold)
	l.spent = true
	if first || !h.wanted() { // one that re-entered must not end the renewal of others
		h.renew = false
		h.plan()
	}
}

// wanted tells whether any lease on h is within its WithMaxHold, or has none. mu is locked.
func (h *hold) wanted() bool {
	return slices.ContainsFunc(h.leases, func(l *Lease) bool { return !l.spent })
}

// Extend sets the lease's TTL to ttl (10 ms to 24 h) from now on, unless more is left: it never shortens, and never
// brings back a lease that has ended. Renewal goes on with the TTL of Acquire.
//
// ErrLost: the lease has ended. ErrNotHeld: it was released. ErrUnavailable: the backend could not be reached within 2 s;
// the lease runs to its deadline. ErrInvalidOption: ttl is out of range. It returns ctx's error when that ends first.
func (l *Lease) Extend(ctx context.Context, ttl time.Duration) error {
	if ttl < MinTTL || ttl > MaxTTL {
		return driver.Invalid("Extend", ttl, "10ms to 24h")
	}
	if l == nil || l.hold == nil {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("latchkit: extend %s: %w", driver.Quote(l.Key()), err)
	}
	if err := l.bind(); err != nil {
		return err
	}
	_, err := await(ctx, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, l.locks.extend(ctx, l.hold, ttl, "")
	})
	if err == nil {
		err = l.bind() // it may have been released meanwhile
	}
	return err
}

// bind returns why the lease is not held, or nil; then the hold is not handed on from now on, for others must not inherit what is
// agreed about it.
func (l *Lease) bind() error {
	l.locks.mu.Lock()
	defer l.locks.unlock()
	err := l.check()
	if err == nil {
		l.hold.bound = true
	}
	return err
}

// check returns why the lease is not held, or nil. mu is locked.
func (l *Lease) check() error {
	if l.released {
		return fmt.Errorf("%w: %s was released before", ErrNotHeld, driver.Quote(l.Key()))
	}
	l.hold.line.expire()
	return l.hold.lost
}

// Release gives the lock back. It works when ctx is already dead, takes 2 s at most, and stops renewal first.
//
// nil: it was freed, or passed on. ErrLost: the lease had ended before; another holder's key is untouched.
// ErrNotHeld: it was released before. ErrUnavailable: the backend could not be reached; the key goes with a later
// attempt of the engine or with its TTL. ErrDenied: it refused; the key goes with its TTL. After any of these the lease is
// over, and its context has ended.
func (l *Lease) Release(ctx context.Context) error { return l.release(ctx, driver.After{}) }

// ReleaseAfter is Complete without a result: those who ask within d are told that the work is completed.
func (l *Lease) ReleaseAfter(ctx context.Context, d time.Duration) error {
	return l.Complete(ctx, nil, d)
}

// Complete releases the lock because the work is done. Nobody gets the key for keep (0 to 31 days; 5 s at least with a result):
// those who ask are given result, in a NotAcquiredError with Completed set. It is one step: nobody finds the key free in between.
//
// Errors are those of Release, and ErrInvalidOption for a keep out of range or a result of more than 16 MiB: then nothing is
// released. After ErrUnavailable the engine goes on trying until keep has passed, and lets nobody of this process have the key
// before. After ErrLost a result is kept all the same if nobody else has the key. Of leases that re-entered one another the last to
// be released does it.
func (l *Lease) Complete(ctx context.Context, result []byte, keep time.Duration) error {
	switch {
	case keep < 0 || keep > MaxKeep:
		return driver.Invalid("Complete", keep, "0 to 744h")
	case result != nil && keep < minResultKeep:
		return driver.Invalid("Complete with a result", keep, "5s to 744h")
	case len(result) > MaxResult:
		return driver.Invalid("Complete", fmt.Sprintf("a result of %d bytes", len(result)), "up to 16 MiB")
	}
	return l.release(ctx, driver.After{Keep: keep, Result: result})
}

// minResultKeep is longer than a waiter that missed its wake-up sleeps, so that it finds the result.
const minResultKeep = 5 * time.Second

func (l *Lease) release(ctx context.Context, after driver.After) error {
	if l == nil || l.hold == nil {
		return nil
	}
	locks, h := l.locks, l.hold
	locks.mu.Lock()
	if err := l.check(); l.released { // one that was lost is released all the same
		locks.unlock()
		return err
	}
	l.released = true
	l.end(ErrReleased)
	if after.Keep > 0 {
		kept := after
		kept.Result = bytes.Clone(after.Result) // it may be needed for longer than Complete lasts
		h.after = &kept
	}
	if h.lost != nil {
		defer locks.unlock()
		h.keepLate()
		h.tellRelease(ctx, false, h.lost)
		return h.lost
	}
	if len(h.leases) > 1 {
		h.leases = slices.DeleteFunc(h.leases, func(other *Lease) bool { return other == l })
		if !h.wanted() {
			h.renew = false
			h.plan()
		}
		locks.unlock()
		return nil
	}
	h.leases = h.leases[:0]
	if h.handOn(ctx) {
		locks.unlock()
		return nil
	}
	h.line.trips++
	if h.Kind == Exclusive {
		h.line.releasing++
	}
	h.complete = h.after.Keep > 0
	if h.complete {
		locks.schedule.Remove(h)
		h.deadline = time.Now().Add(h.after.Keep)
	} else {
		h.remove()
	}
	news := h.line.news
	locks.unlock()
	return h.giveBack(ctx, news)
}

// giveBack releases the hold in the backend. news is what was known of the key before.
func (h *hold) giveBack(ctx context.Context, news int) error {
	locks, l := h.line.locks, h.line
	trip, told := h.tellReleaseStart(ctx)
	others, err := locks.backend.Release(context.WithoutCancel(trip), h.Hold, *h.after)

	locks.mu.Lock()
	defer locks.unlock()
	if errors.Is(err, ErrDenied) {
		locks.lostOne(h, "denied")
	}
	l.trips--
	if h.Kind == Exclusive {
		l.releasing--
	}
	cause, reason := ErrReleased, ""
	switch {
	case errors.Is(err, ErrUnavailable), errors.Is(err, ErrDenied) && h.complete:
		l.cleanUp(&cleanup{hold: h.Hold, after: *h.after, keeps: h, silent: time.Now()})
	case errors.Is(err, ErrLost):
		cause, reason = err, reasonOf(err)
		locks.lostOne(h, reason)
		h.remove()
		h.lost, h.complete = err, false
		h.keepLate()
	default:
		h.remove()
	}
	if h.grant.Repeated && (!h.complete || err == nil && h.after.Keep < latePacket) { // else the backend is to know first that the work is done
		l.cleanUp(&cleanup{hold: h.Hold, unsure: true})
	}
	h.end(cause, reason)
	if others && l.news == news { // nobody here was named meanwhile
		l.polite = h.Kind == Exclusive
		l.pollIn(letPass)
	} else {
		l.call(1)
	}
	l.drop()
	if err == driver.ErrLater {
		err = nil
	} else if err != nil {
		err = fmt.Errorf("latchkit: release %s: %w", driver.Quote(h.Key.Name), err)
	}
	told(err)
	return err
}

// keepLate keeps the result of a hold that was lost, as long as nobody else has the key: who asks for it again is better served
// with it than with a second run.
func (h *hold) keepLate() {
	if h.after.Result == nil || h.complete {
		return
	}
	h.line = h.line.locks.lineOf(h.Key) // the old one may have been dropped since
	if h.line.holder() != nil {
		return
	}
	h.complete, h.deadline = true, time.Now().Add(h.after.Keep)
	h.line.holds = append(h.line.holds, h)
	h.line.cleanUp(&cleanup{hold: h.Hold, after: *h.after, keeps: h})
}
