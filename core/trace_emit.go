package core

import (
	"context"
	"errors"
	"time"
)

// How the engine tells its Tracer. Without one each of these is a nil check.

// traced is acquire with the Tracer told about it.
func (c *caller) traced() (*Lease, error) {
	if c.tracer == nil {
		return c.acquire()
	}
	c.story.AcquireStart = AcquireStart{Backend: c.locks.backend.Name(), Key: c.Key.Name, Kind: c.Kind, Fair: c.Fair, TTL: c.TTL,
		Wait: c.wait, Label: c.Label}
	c.trip = c.tracer.AcquireStart(c.ctx, c.story.AcquireStart)
	if n, ok := c.tracer.(Noter); ok {
		note := n.Note(c.trip)
		c.Note = note[:min(len(note), maxNote)]
	}
	lease, err := c.acquire()
	if c.kept {
		c.tracer.WaitEnd(c.trip, c.Key.Name)
	}
	c.story.Outcome, c.story.Err, c.story.Lease, c.story.Waited = c.outcome(err), err, lease, time.Since(c.came)
	mark := c.tracer.AcquireEnd(c.trip, c.story)
	if lease != nil && !c.story.Reentry {
		c.locks.mu.Lock()
		lease.hold.mark = mark
		c.locks.unlock()
	}
	return lease, err
}

func (c *caller) outcome(err error) Outcome {
	var busy *NotAcquiredError
	switch {
	case err == nil:
		return OutcomeAcquired
	case errors.As(err, &busy) && len(busy.Result) > 0 && !c.differs(busy.Fingerprint):
		return OutcomeReplayed
	case busy != nil && busy.Completed:
		return OutcomeContended
	case errors.Is(err, context.DeadlineExceeded) && c.ctx.Err() != nil && !errors.Is(err, ErrUnavailable):
		return OutcomeTimeout
	case errors.Is(err, context.Canceled):
		return OutcomeCanceled
	case !errors.Is(err, ErrNotAcquired), errors.Is(err, ErrInvalidOption):
		return OutcomeError
	case c.waits:
		return OutcomeTimeout
	}
	return OutcomeContended
}

// slept notes what the caller has waited for since began.
func (c *caller) slept(began time.Time) {
	switch {
	case c.story.Attempts == 0:
		c.story.InGate += time.Since(began)
	case c.kept:
		c.story.ForHolder += time.Since(began)
	default:
		c.story.InBackend += time.Since(began)
	}
}

func (h *hold) start() HoldStart {
	return HoldStart{Backend: h.line.locks.backend.Name(), Key: h.Key.Name, Kind: h.Kind, Degraded: h.grant.Degraded != "",
		DegradedReason: h.grant.Degraded}
}

// tellEnd tells that the hold is over. mu is locked.
func (h *hold) tellEnd(cause error, reason string) {
	if h.tracer == nil {
		return
	}
	tracer := h.tracer
	end := HoldEnd{HoldStart: h.start(), Mark: h.mark, Held: time.Since(h.began), Cause: cause, Reason: reason}
	h.line.locks.later(func() { tracer.HoldEnd(end) })
}

// tellRelease tells of a Release that made no trip. mu is locked.
func (h *hold) tellRelease(ctx context.Context, handOff bool, err error) {
	if h.tracer == nil {
		return
	}
	tracer, start := h.tracer, h.releaseStart()
	h.line.locks.later(func() {
		tracer.ReleaseEnd(tracer.ReleaseStart(ctx, start), ReleaseEnd{ReleaseStart: start, HandOff: handOff, Err: err})
	})
}

// tellReleaseStart tells of a Release, and returns the context for its trip, and what to call with its error and mu locked.
func (h *hold) tellReleaseStart(ctx context.Context) (trip context.Context, ended func(error)) {
	if h.tracer == nil {
		return ctx, func(error) {}
	}
	locks, tracer, start := h.line.locks, h.tracer, h.releaseStart()
	told := tracer.ReleaseStart(ctx, start)
	return told, func(err error) {
		locks.later(func() { tracer.ReleaseEnd(told, ReleaseEnd{ReleaseStart: start, Err: err}) })
	}
}

func (h *hold) releaseStart() ReleaseStart {
	return ReleaseStart{Backend: h.line.locks.backend.Name(), Key: h.Key.Name, Kind: h.Kind, Mark: h.mark}
}

// tellRenewal tells of a renewal that began before deadline, when the hold would have ended without it. mu is locked.
func (h *hold) tellRenewal(began, deadline time.Time, err error) {
	if h.tracer == nil {
		return
	}
	tracer := h.tracer
	event := Renewal{Backend: h.line.locks.backend.Name(), Key: h.Key.Name, Kind: h.Kind, Mark: h.mark, TTL: h.TTL,
		Slack: time.Until(deadline), Took: time.Since(began), Err: err}
	h.line.locks.later(func() { tracer.Renewed(event) })
}
