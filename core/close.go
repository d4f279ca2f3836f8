package core

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// Close shuts the engine down. New and waiting Acquires fail with [ErrClosed], and the contexts of
// all held leases are canceled with that cause. To let their holders finish instead, call
// [Locks.WaitIdle] first. A function that has transferred its lease (see [Lease.Transfer]) is not
// canceled, so that it can still send the token.
//
// Close then waits until every lease is released or has expired, every function under [Do], [Once]
// or [Lead] has returned, and the backend has stored every result. Leases are renewed meanwhile.
// Give ctx a deadline, because the backend may be unavailable. When ctx ends, Close frees the
// remaining locks in at most 3 s more and returns ctx's error; their leases are lost.
//
// Close does not close the client that was given to the backend. It may be called more than once.
func (locks *Locks) Close(ctx context.Context) error {
	locks.beginClose()

	stop := locks.lockWhen(ctx, func() bool { return locks.unfinishedLocked() == 0 })
	defer stop()
	unfinished := locks.unfinishedLocked()
	locks.abandonLocked()
	locks.unlock()

	// Let the last backend calls finish, because the process may exit as soon as Close returns.
	flushCtx, cancel := context.WithTimeout(context.Background(), driver.TripLimit)
	defer cancel()
	stopFlush := locks.lockWhen(flushCtx, func() bool {
		return len(locks.keys)+locks.rollbacks+locks.completions+locks.runningCallbacks == 0
	})
	defer stopFlush()
	locks.backendEvents.pending = nil // a slow Tracer does not get the rest after Close
	locks.schedule.StopIfEmpty()
	locks.unlock()

	err := locks.closeBackend()
	if unfinished > 0 {
		leases := "leases"
		if unfinished == 1 {
			leases = "lease"
		}
		err = errors.Join(fmt.Errorf("latchkit: closed with %d %s unreleased or a result not yet stored: %w",
			unfinished, leases, ctx.Err()), err)
	}
	return err
}

// beginClose rejects the waiters and asks the holders to stop.
func (locks *Locks) beginClose() {
	locks.mu.Lock()
	defer locks.unlock()
	if locks.state != engineOpen {
		return
	}
	locks.state = engineDraining
	close(locks.closing)

	for _, ks := range locks.keys {
		ks.rejectSleepersLocked(func() error { return ErrClosed })
	}
	for _, h := range locks.holdsLocked() {
		for _, lease := range h.leases {
			lease.cancelLocked(ErrClosed)

			// This lease would never expire, so its holder has to release it. If it is lost
			// during the shutdown, the holder may still have a result to store.
			if h.renew && lease.maxHold == nil {
				lease.markAwaitedLocked()
			}
		}
	}
}

// isClosing reports whether Close has been called. It does not need mu.
func (locks *Locks) isClosing() bool {
	select {
	case <-locks.closing:
		return true
	default:
		return false
	}
}

// unfinishedLocked returns the number of leases and results that Close still waits for.
func (locks *Locks) unfinishedLocked() int {
	n := locks.activeHolds + locks.completions
	if locks.state != engineClosed {
		// A running function usually has a lease, which must not be counted twice.
		n = max(n+locks.lostInUse, locks.runningFuncs)
	}
	return n
}

// abandonLocked frees the locks that are still held, and gives every cleanup its last try.
func (locks *Locks) abandonLocked() {
	locks.state = engineClosed
	for _, h := range locks.holdsLocked() {
		h.loseLocked(driver.ReasonClosed, fmt.Errorf("%w: freed by Close: %w", ErrLost, ErrClosed))
	}
	for _, item := range locks.schedule.Items() {
		if _, ok := item.(cleanup); ok {
			locks.schedule.Set(item, time.Now())
		}
	}
}

// lockWhen waits until done reports true or ctx ends, and returns with mu held. done is called with
// mu held, each time that locks.changed is signaled. ctx may be user code, so call stop only after
// mu is released.
func (locks *Locks) lockWhen(ctx context.Context, done func() bool) (stop func() bool) {
	ended := false // guarded by mu
	stop = context.AfterFunc(ctx, func() {
		locks.mu.Lock()
		defer locks.unlock()
		ended = true
		locks.changed.Broadcast()
	})

	locks.mu.Lock()
	for !done() && !ended {
		locks.changed.Wait()
	}
	return stop
}

// markAwaitedLocked makes Close wait for the lease's release even if the lease is lost. That is not
// the default, because callers may abandon a lease that has expired.
func (l *Lease) markAwaitedLocked() {
	if l.awaited || l.released {
		return
	}
	l.awaited = true
	if l.hold.lost != nil {
		l.locks.lostInUse++
	}
}
