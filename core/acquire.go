package core

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/schedule"
	"github.com/latchkit/latchkit/internal/stack"
)

// Acquire takes a lease on key. It tries once, unless [WithWait] lets it wait. It returns when the
// lock is acquired, the key is completed, the wait is over or ctx ends. The lease's context is a
// child of ctx.
//
// Acquire is reentrant: under the context of this engine's lease on the same key it succeeds at once,
// with the same fencing token, TTL, renewal and label. The key is freed by the last Release. A reader
// or the holder of a permit cannot change its lock mode that way, and gets [ErrInvalidOption]. Another
// engine finds the key busy, also in the same process.
//
// The errors are:
//   - [ErrNotAcquired], as a [*NotAcquiredError], if the key is held or completed. It wraps ctx's
//     error if that ended the wait.
//   - [ErrUnavailable] if the backend failed or did not reply.
//   - [ErrLost] if the lease that it would re-enter is lost.
//   - [ErrConflict], [ErrDenied], [ErrInvalidKey], [ErrInvalidOption], [ErrTooManyWaiters],
//     [ErrClosed], or ctx's error.
func (locks *Locks) Acquire(ctx context.Context, key string, opts ...Option) (*Lease, error) {
	w := locks.waiterPool.Get().(*waiter)
	w.locks, w.ctx, w.backendCtx, w.settings = locks, ctx, ctx, locks.settings
	lease, err := w.run(key, opts)

	*w = waiter{wakeup: w.wakeup}
	locks.waiterPool.Put(w)
	return lease, err
}

// waiter is one call of Acquire. It alternates between sleeping and making attempts, which are
// calls of the backend's Acquire.
//
// While it sleeps, any goroutine that holds Locks.mu may send it one transition. The sender
// must not touch the waiter afterwards, because the waiter may return and be reused.
type waiter struct {
	locks      *Locks
	ctx        context.Context // as passed to Acquire
	ctxDone    <-chan struct{} // ctx.Done(), so that a queued waiter need not call user code
	backendCtx context.Context // ctx with the values that the Tracer added
	settings                   // its Hold describes the latest attempt
	arrived    time.Time
	outer      *scope // the leases under which Acquire was called
	wakeup     chan transition
	resumption *resumption // nil unless it is a call of Resume

	key            *keyState // nil until it has entered
	state          waiterState
	hasWaited      bool // it has slept at least once
	attempts       int
	seen           generations // the key's generations when the latest attempt began
	missedWakeup   bool        // it was woken during the latest attempt
	queueEntry                 // its position in the key's wait queue
	schedule.Place             // the end of its wait, or a fair waiter's next heartbeat

	// cleanupsTried is closed when the cleanups that may have blocked its last attempt have been
	// tried. It is usually nil.
	cleanupsTried <-chan struct{}

	// overtookRelease is set if another process's asynchronous release may have blocked an attempt.
	overtookRelease bool

	trace acquireTrace
}

type waiterState uint8

const (
	attempting waiterState = iota // it is calling the backend, or is about to
	sleeping                      // it waits for a transition
)

// transition tells a waiter what to do next.
type transition struct {
	step  step
	lease *Lease // for stepReturn
	err   error  // for stepReturn, and the obstacle for stepCanceled
}

type step uint8

const (
	stepReturn step = iota
	stepAttempt
	stepSleep
	stepEnter    // it is not registered with its key
	stepCanceled // its context has ended, and it has left the key
)

// run validates the call, acquires the lock and reports it to the Tracer.
func (w *waiter) run(key string, opts []Option) (*Lease, error) {
	if err := w.apply(opts); err != nil {
		return nil, err
	}
	if key == "" {
		return nil, errEmptyKey
	}

	// The key outlives this call, and the caller may reuse its memory.
	w.Key.Name, w.arrived = strings.Clone(key), time.Now()

	w.traceAcquireStart()
	lease, err := w.acquire()
	if err != nil {
		w.personalizeRefusal(err)
	}
	w.traceAcquireEnd(lease, err)
	return lease, err
}

// acquire re-enters a hold of the context if there is one, and otherwise competes for the key.
func (w *waiter) acquire() (*Lease, error) {
	if w.ctx.Err() != nil {
		return nil, w.contextError(nil)
	}

	w.outer = scopeOf(w.ctx)
	if w.resumption == nil {
		if lease, err := w.reenter(); lease != nil || err != nil {
			return lease, err
		}
		if err := w.joinRemoteHold(); err != nil {
			return nil, err
		}
	}

	w.ctxDone = w.ctx.Done()
	next := transition{step: stepEnter}
	for {
		switch next.step {
		case stepEnter:
			next = w.enter()
		case stepAttempt:
			next = w.handleReply(w.attempt())
		case stepSleep:
			next = w.sleep()
		case stepCanceled:
			return nil, w.contextError(next.err)
		case stepReturn:
			return next.lease, next.err
		}
	}
}

// enter registers the waiter with its key. It fails without a backend call if this process already
// knows the result, and otherwise decides whether the waiter starts with an attempt or sleeps.
func (w *waiter) enter() transition {
	locks := w.locks
	locks.mu.Lock()
	defer locks.unlock()
	if locks.state != engineOpen {
		return transition{err: ErrClosed}
	}

	ks := locks.keyStateLocked(w.Key)
	ks.expireHoldsLocked()

	// A joining caller shares the existing hold, so a local holder does not block it.
	busy := ks.localRefusalLocked()
	blocked := busy != nil && w.Join == ""
	if blocked {
		w.traceHolderLocked(ks, busy)
		if w.wait == 0 || !w.canWaitOut(busy) {
			return transition{err: busy}
		}
	}

	// A caller that does not wait bypasses the queue.
	if w.wait == 0 {
		w.key = ks
		w.startAttemptLocked()
		return transition{step: stepAttempt}
	}

	if ks.queue.size >= maxWaiters {
		return transition{err: fmt.Errorf("%w: %s already has %d in this process",
			ErrTooManyWaiters, driver.Quote(w.Key.Name), maxWaiters)}
	}
	w.key = ks
	ks.queue.add(w)
	if w.mayAttemptOnArrivalLocked(blocked) {
		w.startAttemptLocked()
		return transition{step: stepAttempt}
	}

	// A newcomer with a short wait must not sit out a long backoff if the backend has recovered.
	if errors.Is(ks.lastFailure, ErrUnavailable) {
		ks.pollWithinLocked(firstPollInOutage)
	}
	w.prepareSleepLocked(0)
	return transition{step: stepSleep}
}

// mayAttemptOnArrivalLocked reports whether a waiter that has just joined the queue calls the
// backend at once. blocked says whether a local holder excludes it.
func (w *waiter) mayAttemptOnArrivalLocked(blocked bool) bool {
	ks := w.key
	switch {
	case w.Fair:
		// The backend orders fair waiters, so each takes its place there as soon as it may.
		return w.class == classFair
	case blocked, ks.exclusiveReleases > 0:
		// The attempt would fail.
		return false
	case ks.yielding && w.Fingerprint == "":
		// Another process goes first.
		return false
	}

	first := ks.queue.first()
	switch {
	case w == first:
		return true
	case w.Fingerprint != "" && w.Fingerprint != first.Fingerprint:
		// A mismatch must be reported at once, not after the queue has drained.
		return true
	case w.Kind == Limited && ks.queue.hasWaitedWithLimit(w.Limit):
		// Any permit that this waiter could get belongs to one that came earlier.
		return false
	case w.Limit > first.Limit:
		// There may be room under this waiter's limit although there is none under the first's.
		return true
	default:
		// Readers and permits can succeed together, so they queue only behind a sleeping waiter.
		return w.Kind != Exclusive && first.state == attempting
	}
}

// startAttemptLocked records that the waiter is about to call the backend.
func (w *waiter) startAttemptLocked() {
	ks := w.key
	ks.queue.markAttempting(w)
	w.seen, w.missedWakeup = ks.generations, false
	ks.beginCallLocked()

	// A ticket is a place in the backend's wait queue. Every fair waiter has one. Of the others only
	// the first gets one, because only it reacts to wake-ups, and only once the key has proved to be
	// contended, so that an uncontended lock does not pay for it.
	needsTicket := w.wait > 0 && (w.Fair || ks.watching && ks.queue.first() == w)
	if needsTicket && w.Turn == "" {
		description := w.Hold
		description.Since = w.arrived
		w.Turn = driver.NewTurn(driver.NewOwner()[:16], description)
		ks.queue.indexTicket(w)
	}
}

// errAbandoned is the result of an attempt whose context ended before the reply arrived.
var errAbandoned = errors.New("latchkit: attempt abandoned")

// pendingAcquire is a backend call that may outlive its waiter.
type pendingAcquire struct {
	hold  driver.Hold
	done  chan struct{} // closed when grant and err are set
	grant driver.Grant
	err   error
}

// attempt calls the backend once. If the context ends first, it returns errAbandoned at once, and
// leaves a rollback to undo whatever the call still achieves.
func (w *waiter) attempt() (driver.Grant, error) {
	w.awaitCleanups()
	w.awaitRemoteRelease()

	// Each attempt has its own owner, so that rolling back one cannot release a later one.
	w.Owner, w.Since = driver.NewOwner(), time.Now()
	w.attempts++
	defer w.traceAttemptEnd()

	// A context that cannot end needs no second goroutine.
	if w.ctxDone == nil {
		return w.locks.callAttempt(w.backendCtx, w.Hold, w.resumption)
	}
	select {
	case <-w.ctxDone:
		return driver.Grant{}, errAbandoned
	default:
	}

	// The goroutine must not use w, which may be reused before the reply arrives.
	locks, ctx, resumption := w.locks, context.WithoutCancel(w.backendCtx), w.resumption
	call := &pendingAcquire{hold: w.Hold, done: make(chan struct{})}
	stack.Go(func() {
		call.grant, call.err = locks.callAttempt(ctx, call.hold, resumption)
		close(call.done)
	})

	select {
	case <-call.done:
		return call.grant, call.err
	case <-w.ctxDone:
		locks.mu.Lock()
		defer locks.unlock()
		w.key.rollBackAbandonedLocked(call)
		return driver.Grant{}, errAbandoned
	}
}

// awaitCleanups waits for the cleanups that may have blocked the previous attempt, but not for a
// backend that does not reply.
func (w *waiter) awaitCleanups() {
	if w.cleanupsTried == nil {
		return
	}
	select {
	case <-w.cleanupsTried:
	case <-w.ctxDone:
	case <-time.After(time.Until(w.arrived.Add(driver.TripLimit))):
	}
}

// sleep blocks until the waiter receives a transition or its context ends.
func (w *waiter) sleep() transition {
	if w.tracer != nil {
		defer w.traceSleepEnd(w.traceSleepStart())
	}

	select {
	case next := <-w.wakeup:
		return next
	case <-w.ctxDone:
		return w.interruptSleep()
	}
}

// interruptSleep removes a sleeping waiter whose context has ended.
func (w *waiter) interruptSleep() transition {
	w.locks.mu.Lock()
	defer w.locks.unlock()
	w.key.expireHoldsLocked()

	// A transition may have arrived at the same moment, and a lease must not be dropped.
	select {
	case next := <-w.wakeup:
		switch next.step {
		case stepReturn:
			return next
		case stepEnter:
			return transition{step: stepCanceled}
		}
	default:
	}
	return w.cancelLocked()
}

// cancelLocked removes a waiter whose context has ended.
func (w *waiter) cancelLocked() transition {
	obstacle := w.obstacleLocked()
	if w.state == attempting {
		w.key.cancelCallLocked() // it will not report a reply
	}
	w.failLocked(obstacle)
	return transition{step: stepCanceled, err: obstacle}
}

// personalizeRefusal adapts a refusal to this caller: it gets its own copy of a stored result, or
// none if the result belongs to different work. The copy may be large, so mu is not held.
func (w *waiter) personalizeRefusal(err error) {
	busy := asBusy(err)
	if busy == nil {
		return
	}
	if busy.Mismatch = w.hasOtherFingerprint(busy); busy.Mismatch {
		busy.Result = nil
	}
	busy.Result = bytes.Clone(busy.Result)
}

// hasOtherFingerprint reports whether the holder's work is known to differ from the waiter's.
func (w *waiter) hasOtherFingerprint(busy *NotAcquiredError) bool {
	return w.Fingerprint != "" && busy.Fingerprint != "" && busy.Fingerprint != w.Fingerprint
}

// canWaitOut reports whether waiting might overcome err. It cannot if the key is completed, or is
// held for different work.
func (w *waiter) canWaitOut(err error) bool {
	if busy := asBusy(err); busy != nil {
		return !busy.Completed && !w.hasOtherFingerprint(busy)
	}
	return errors.Is(err, ErrUnavailable)
}

// hasTimeLeft reports whether the waiter's wait is still running.
func (w *waiter) hasTimeLeft() bool { return time.Since(w.arrived) < w.wait }
