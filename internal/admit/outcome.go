package admit

import (
	"context"
	"errors"
	"fmt"

	"github.com/latchkit/latchkit/core"
)

// Outcome is what a handler's run means for its key. [Admission.Conclude] decides it for every
// adapter, from what the handler did and not from what reached the client.
type Outcome uint8

const (
	// Failure frees the key, so a retry runs the handler again.
	Failure Outcome = iota
	// SuccessWithoutResponse starts the cooldown. A retry is told that the request is completed.
	SuccessWithoutResponse
	// Success starts the cooldown. With Replay, a retry gets the stored response.
	Success
)

// Reply is the kind of response that a handler produced itself.
type Reply uint8

const (
	// NoReply means that the handler wrote nothing or, in RPC, returned an error.
	NoReply Reply = iota
	// OKReply means that it began a 2xx response or, in RPC, returned no error.
	OKReply
	// OtherReply means that it began a response with another status.
	OtherReply
)

// Report describes what a handler did.
type Report struct {
	Reply Reply
	// Err is the error that the handler ended with. If it stands for the end of a context, it must
	// wrap context.Canceled or context.DeadlineExceeded.
	Err error
	// Accepted reports whether the protocol's rule, or WithSuccess in its place, counts the result
	// as a success.
	Accepted bool
	// InnerRejection reports whether Err is the rejection of an inner lock. See also [MarkRejected].
	InnerRejection bool
	// Encode returns the response to store, or nil if it is partial, too large or cannot be
	// replayed faithfully. It is called only for a success under Replay, and may be nil.
	Encode func() []byte
}

// Conclude decides the outcome, which Release then records. Without it the outcome is Failure.
//
// It returns a Rejection if the client is to get one instead of the handler's error: the handler
// produced no response, and ended because a lease was lost or with ErrMismatch.
func (a *Admission) Conclude(r Report) *Rejection {
	a.outcome = Failure

	if failed, rejection := a.checkFailure(r); failed {
		if rejection == nil {
			return nil
		}
		return a.guard.finish(a.outer, rejection)
	}
	if !r.Accepted {
		return nil
	}

	a.outcome = SuccessWithoutResponse
	if a.guard.Replay > 0 && r.Encode != nil {
		if response := r.Encode(); response != nil && len(response) <= core.MaxResult {
			a.outcome, a.submission.response = Success, response
		}
	}
	return nil
}

// CanSucceed reports whether r would be a success if it were Accepted. An adapter that has to
// render an accepted error before it can store it asks this first.
func (a *Admission) CanSucceed(r Report) bool {
	failed, _ := a.checkFailure(r)
	return !failed
}

// checkFailure finds the failures that WithSuccess cannot overrule.
func (a *Admission) checkFailure(r Report) (failed bool, rejection *Rejection) {
	rejected := r.InnerRejection || a.rejected.Load()
	mismatch := errors.Is(r.Err, ErrMismatch)

	switch {
	case r.Reply == OKReply:
		// This stands even after a rejection: an error handler may acknowledge a duplicate.
		return false, nil
	case r.Reply == OtherReply:
		return rejected || mismatch, nil
	case r.InnerRejection:
		return true, nil
	case mismatch:
		return true, &Rejection{Reason: Mismatch, Err: r.Err}
	case rejected:
		return true, nil
	}

	// A handler that is silent after its context has ended may have stopped halfway.
	err, ended := r.Err, a.ctx.Err()
	interrupted := ended != nil && (err == nil || errors.Is(err, ended))
	if interrupted {
		err = ended
	}

	if lost := Loss(a.ctx, err); lost != nil {
		return true, &Rejection{Reason: LeaseLost, Err: lost}
	}
	return interrupted, nil
}

// MarkRejected tells every admission that ctx runs under that the request was rejected further in,
// by another lock or with ErrMismatch. Whatever then reports that to the client is not stored.
func MarkRejected(ctx context.Context) {
	for a := findAdmission(ctx); a != nil; a = admissionOf(a.outer) {
		a.rejected.Store(true)
	}
}

// Loss returns err, joined with the cause of ctx, if a handler running under ctx returned it because
// a lease ended: the middleware's, or one that the handler took itself. Otherwise it returns nil.
func Loss(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if cause := context.Cause(ctx); errors.Is(err, context.Canceled) && isLoss(cause) {
		return fmt.Errorf("%w: %w", cause, err)
	}
	if isLoss(err) {
		return err
	}
	return nil
}

func isLoss(err error) bool { return isAny(err, core.ErrLost, core.ErrMaxHold, core.ErrClosed) }
