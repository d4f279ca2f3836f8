package core

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/core/internal/schedule"
	"github.com/latchkit/latchkit/internal/stack"
)

// Acquire takes a lease on key.
//
// It tries once unless WithWait says otherwise, and returns at the first of: acquired, completed by another, wait spent, ctx
// ended. ctx is the lease's lifetime too: the lease's context is its child. An Acquire under the context of a lease on the same
// key succeeds at once, with the same fence, and is counted: the key is free with the last Release. TTL, renewal and label are
// those of the hold then; a reader, or a holder of a permit, who asks for another kind of hold gets ErrInvalidOption.
//
// Errors: ErrNotAcquired (a *NotAcquiredError) when somebody else holds the key, joined with ctx's error when that
// ended the wait; ErrUnavailable when the backend could not serve; ErrConflict, ErrDenied, ErrInvalidKey,
// ErrInvalidOption, ErrTooManyWaiters, ErrClosed; ErrLost when the lease that it re-enters was lost; ctx's error.
func (locks *Locks) Acquire(ctx context.Context, key string, opts ...Option) (*Lease, error) {
	s := locks.settings
	if len(opts) > 0 {
		var err error
		if s, err = s.with(opts); err != nil {
			return nil, err
		}
	}
	if key == "" {
		return nil, fmt.Errorf("%w: %q: allowed is any string of at least 1 byte", ErrInvalidKey, key)
	}
	s.Key.Name = key
	c := locks.callers.Get().(*caller)
	c.locks, c.ctx, c.trip, c.settings, c.came = locks, ctx, ctx, s, time.Now()
	lease, err := c.traced()
	if err != nil {
		c.copyResult(err)
	}
	*c = caller{wake: c.wake}
	locks.callers.Put(c)
	return lease, err
}

// copyResult gives the caller a result of its own, if the work was done before, and none of other work.
func (c *caller) copyResult(err error) {
	var busy *NotAcquiredError
	if errors.As(err, &busy) && busy.Result != nil {
		if busy.Result = bytes.Clone(busy.Result); c.differs(busy.Fingerprint) {
			busy.Result = nil
		}
	}
}

// caller is an Acquire on its way. It asks the backend when it is its turn in the line of its key, and sleeps in between.
type caller struct {
	locks *Locks
	ctx   context.Context // Acquire's
	trip  context.Context // the same with what the Tracer has added, for the backend's trips
	settings
	came  time.Time // when its wait began
	outer *Lease    // the innermost lease under which it runs

	line           *line
	schedule.Place                 // when its wait is over; a fair one is to ask again before
	rests          bool            // it is to sleep before it asks; for its own goroutine only
	asks           bool            // it is its turn: it asks the backend, or will at once
	waits          bool            // it has slept, or is about to
	kept           bool            // the Tracer knows that it waits for another holder, and not for the backend only
	wake           chan verdict    // whoever sends on it leaves the caller alone from then on
	seen           events          // what had happened to the key when it asked
	leftovers      []chan struct{} // of others, to be waited for before it asks again; mostly none
	story          AcquireEnd      // what the Tracer is told in the end
}

// verdict ends a sleep: with a lease that was handed on, with the error of a wait that is over, or with neither when it is the
// caller's turn to ask.
type verdict struct {
	lease *Lease
	err   error
}

// acquire returns a lease on a hold that the context has already, or on a new one.
func (c *caller) acquire() (*Lease, error) {
	if c.ctx.Err() != nil {
		return nil, c.interrupted(nil)
	}
	c.outer, _ = FromContext(c.ctx)
	if lease, err := c.reenter(); lease != nil || err != nil {
		return lease, err
	}
	if err := c.takePart(); err != nil {
		return nil, err
	}
	if err := c.enter(); err != nil {
		return nil, err
	}
	for {
		if c.rests {
			if lease, err := c.sleep(); lease != nil || err != nil {
				return lease, err
			}
		}
		c.awaitLeftovers()
		c.Owner, c.Since = driver.NewOwner(), time.Now() // a hold is as old as its grant, however long it was waited for
		grant, err := c.ask()
		c.story.InBackend += time.Since(c.Since)
		if lease, err := c.answered(grant, err); lease != nil || err != nil {
			return lease, err
		}
	}
}

// awaitLeftovers waits until what others have left behind is cleared away, but not for a backend that does not answer.
func (c *caller) awaitLeftovers() {
	if len(c.leftovers) == 0 {
		return
	}
	ctx, cancel := context.WithDeadline(c.ctx, c.came.Add(driver.TripLimit))
	defer cancel()
	for _, cleared := range c.leftovers {
		select {
		case <-cleared:
		case <-ctx.Done():
		}
	}
}

// enter joins the line of the key, unless the caller is refused there.
func (c *caller) enter() error {
	locks := c.locks
	locks.mu.Lock()
	defer locks.unlock()
	if locks.closed {
		return ErrClosed
	}
	l := locks.lineOf(c.Key)
	l.expire()
	holder := l.holder()
	if holder != nil && c.Join == "" {
		c.story.HolderNote = holder.Note
		if c.wait == 0 || holder.complete || c.differs(holder.Fingerprint) {
			return holder.refusal()
		}
	}
	c.line = l
	if c.wait == 0 {
		l.turn(c)
		return nil
	}
	if len(l.waiters) >= maxWaiters {
		return fmt.Errorf("%w: %s has %d in this process", ErrTooManyWaiters, driver.Quote(c.Key.Name), maxWaiters)
	}
	l.waiters = append(l.waiters, c)
	if l.mayAsk(c, holder != nil) {
		l.turn(c)
	} else {
		l.rest(c)
	}
	return nil
}

// ask puts the question to the backend. A caller whose context ends before the answer returns at once, and a cleanup releases what the
// question is still granted.
func (c *caller) ask() (driver.Grant, error) {
	c.story.Attempts++
	if c.ctx.Done() == nil {
		return c.locks.backend.Acquire(c.trip, c.Hold)
	}
	if c.ctx.Err() != nil {
		return driver.Grant{}, errLeft
	}
	q := &question{hold: c.Hold, answered: make(chan struct{})}
	locks, trip := c.locks, context.WithoutCancel(c.trip) // the caller may be gone before they are needed
	stack.Go(func() {
		q.grant, q.err = locks.backend.Acquire(trip, q.hold)
		close(q.answered)
	})
	select {
	case <-q.answered:
		return q.grant, q.err
	case <-c.ctx.Done():
		locks.mu.Lock()
		defer locks.unlock()
		c.line.cleanUp(&cleanup{hold: q.hold, question: q})
		return driver.Grant{}, errLeft
	}
}

// question is an attempt whose caller may leave before it is answered.
type question struct {
	hold     driver.Hold
	grant    driver.Grant
	err      error
	answered chan struct{}
}

// errLeft is the answer to a caller who has left.
var errLeft = errors.New("latchkit: the caller has left")

// unsure tells whether the backend may have granted an attempt that was answered with err, or may do so yet. A caller who has left needs
// no undoing: his question has its cleanup.
func unsure(err error) bool {
	return err != nil && !isAny(err, errLeft, ErrNotAcquired, driver.ErrUnsent, ErrInvalidOption, ErrConflict, ErrDenied, ErrClosed, ErrLost)
}

// mostAttempts is how often a caller who may not wait asks at most while others leave things behind.
const mostAttempts = 4

// answered says what comes of the backend's answer: a lease, an error, or neither when the caller goes on.
func (c *caller) answered(grant driver.Grant, err error) (*Lease, error) {
	locks, l := c.locks, c.line
	locks.mu.Lock()
	defer locks.unlock()
	l.expire()
	var left error
	if err == errLeft { // while the question still counts: a backend that is silent is an obstacle
		left = c.interrupted(l.obstacle())
	}
	l.trips--
	c.rests = false
	granted := err == nil
	done := l.completed(c) // not nil: the work was done here, so a grant is of no use
	if granted && done == nil {
		if err = c.tooLate(); err == nil {
			return c.granted(grant), nil
		}
	}
	// No lease comes of this answer. What was granted, or may be yet, is given back.
	litter := len(l.leftovers) > 0 || l.cleared != c.seen.cleared // by others
	if granted || unsure(err) || grant.Repeated {
		undone := c.Hold
		undone.Turn = "" // it may wait on, and keeps its place in the backend's line
		l.cleanUp(&cleanup{hold: undone, unsure: !granted || grant.Repeated})
	}
	if done != nil && err != errLeft {
		err = done
	}

	if c.waitsFor(err) {
		l.heard = err
	}
	var busy *NotAcquiredError
	if errors.As(err, &busy) {
		busy.Key = c.Key.Name
		c.story.HolderNote = busy.Note
	}
	switch {
	case left != nil:
		err = left
	case time.Since(c.came) < c.wait && !locks.closed && c.waitsFor(err):
		c.waitOn(err)
		return nil, nil
	case locks.closed && c.wait > 0 && c.waitsFor(err):
		err = ErrClosed
	case busy != nil && !busy.Completed && litter && c.story.Attempts < mostAttempts && time.Since(c.came) < driver.TripLimit:
		// What kept it out may have been left behind by a caller who gave up: then nobody holds the key.
		c.leftovers = slices.Clone(l.leftovers)
		l.turn(c)
		return nil, nil
	case busy == nil && err != ErrClosed:
		err = fmt.Errorf("latchkit: acquire %s: %w", driver.Quote(c.Key.Name), err)
	}
	return nil, l.refuse(c, err)
}

// tooLate returns why the grant that has just come is of no use any more, or nil.
func (c *caller) tooLate() error {
	switch {
	case c.locks.closed:
		return ErrClosed
	case !time.Now().Before(deadline(c.Since, c.TTL)):
		return fmt.Errorf("%w: the answer came after the TTL of %v had passed", ErrUnavailable, c.TTL)
	}
	return nil
}

// granted takes the caller out of the line, and begins its hold.
func (c *caller) granted(grant driver.Grant) *Lease {
	l := c.line
	l.leave(c)
	lease := l.hold(c, grant)
	if l.forced != c.seen.forced {
		l.locks.later(func() { go l.locks.checkForced(lease.hold) })
	}
	return lease
}

// waitOn has a caller who was refused with err sleep, unless the answer is older than the latest news of the key.
func (c *caller) waitOn(err error) {
	l := c.line
	if c.Replicas > 0 && errors.Is(err, ErrUnavailable) && !errors.Is(err, driver.ErrUnsent) {
		// To the end of the line: others may be content with fewer replicas.
		i := slices.Index(l.waiters, c)
		l.waiters = append(slices.Delete(l.waiters, i, i+1), c)
		if l.first() != c {
			l.pollIn(pause(err))         // for whoever is first now
			if !c.Fair && c.Turn != "" { // nor may its place in the backend's line keep them out
				l.cleanUp(&cleanup{hold: c.Hold})
				c.Turn = ""
			}
		}
	}
	if l.news != c.seen.news && (c.Fair || l.first() == c) {
		l.turn(c)
		return
	}
	l.rest(c)
	l.listen()
	if c.Kind == Limited { // where there is no permit for this one, there may be one for who is content with more beside him
		if i := slices.IndexFunc(l.waiters, func(w *caller) bool { return w.Limit > c.Limit && !w.asks }); i >= 0 {
			l.rouse(l.waiters[i])
		}
	}
	if !c.Fair {
		l.pollIn(pause(err))
	}
}

// waitsFor tells whether the caller may get the key by waiting. Not when the work is done, nor when the key is held for other work than
// the caller's.
func (c *caller) waitsFor(err error) bool {
	var busy *NotAcquiredError
	if errors.As(err, &busy) {
		return !busy.Completed && !c.differs(busy.Fingerprint)
	}
	return errors.Is(err, ErrUnavailable)
}

// differs tells whether the holder's work is known to be another than the caller's.
func (c *caller) differs(holder string) bool {
	return c.Fingerprint != "" && holder != "" && holder != c.Fingerprint
}

// fairPause is how long a fair waiter sleeps at most: that it asks again says that it is still there.
const fairPause = 300 * time.Millisecond

// sleep returns when it is the caller's turn, with a lease when the key was handed on to it, or with an error when its wait is over.
func (c *caller) sleep() (*Lease, error) {
	if c.tracer != nil {
		defer c.slept(time.Now())
	}
	select {
	case told := <-c.wake:
		return told.lease, told.err
	case <-c.ctx.Done():
		return c.interrupt()
	}
}

// interrupt ends the sleep of a caller whose context has ended.
func (c *caller) interrupt() (*Lease, error) {
	locks, l := c.locks, c.line
	locks.mu.Lock()
	defer locks.unlock()
	l.expire()
	select {
	case told := <-c.wake: // just now
		if told != (verdict{}) {
			return told.lease, told.err
		}
		l.trips--
	default:
	}
	return nil, l.refuse(c, c.interrupted(l.obstacle()))
}

// due is called when the caller's wait is over, or a fair one is to ask again. One who asks just now will see it by itself.
func (c *caller) due() {
	l := c.line
	l.expire()
	switch {
	case c.asks:
	case time.Since(c.came) < c.wait, l.polite && c.Owner == "": // none is refused who has not asked
		l.rouse(c)
	default:
		l.sendAway(c, c.spent(l.obstacle()))
	}
}

// spent is the error of a wait that is over. heard is what stood in the way, if that is known.
func (c *caller) spent(heard error) error {
	var busy *NotAcquiredError
	switch {
	case heard == nil, heard == errSilent && time.Since(c.came) < silence:
		return &NotAcquiredError{Key: c.Key.Name}
	case errors.As(heard, &busy):
		again := *busy
		return &again
	}
	return fmt.Errorf("latchkit: acquire %s: %w", driver.Quote(c.Key.Name), heard)
}

// interrupted is the error of a caller whose context has ended.
func (c *caller) interrupted(heard error) error {
	cause := c.ctx.Err()
	if reason := context.Cause(c.ctx); reason != cause {
		cause = fmt.Errorf("%w: %w", cause, reason)
	}
	var busy *NotAcquiredError
	switch {
	case c.line == nil || len(c.leftovers) > 0 || heard == errSilent && time.Since(c.came) < silence: // nothing is known
	case errors.As(c.spent(heard), &busy):
		busy.Err = cause
		return busy
	default:
		cause = fmt.Errorf("%w: %w", heard, cause)
	}
	return fmt.Errorf("latchkit: acquire %s: %w", driver.Quote(c.Key.Name), cause)
}
