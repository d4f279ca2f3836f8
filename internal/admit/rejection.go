package admit

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/latchkit/latchkit/core"
)

// Reason says why a request was rejected. Each adapter maps it to a status of its protocol.
type Reason uint8

// The reasons for a Rejection.
const (
	Busy             Reason = iota + 1 // another request holds the key
	Completed                          // a request has succeeded, and duplicates are rejected
	Mismatch                           // the key was used for a different request
	BadKey                             // the key is missing, malformed or ambiguous, or its function failed
	TooLarge                           // the body that holds the key is over the limit
	Unavailable                        // the backend is down or closed, or there are too many waiters
	Deadline                           // a deadline ended the wait
	Gone                               // the client left while it waited
	Misuse                             // a programming or configuration error; logged
	LeaseLost                          // the lease ended while the handler ran
	BodyTimeout                        // the client did not send the body in time
	UnsupportedMedia                   // the key cannot be read from a body of this type or encoding
	Overloaded                         // the process has no memory left for buffering bodies
)

var reasonNames = [...]string{
	Busy:             "busy",
	Completed:        "completed",
	Mismatch:         "mismatch",
	BadKey:           "bad key",
	TooLarge:         "too large",
	Unavailable:      "unavailable",
	Deadline:         "deadline",
	Gone:             "gone",
	Misuse:           "misuse",
	LeaseLost:        "lease lost",
	BodyTimeout:      "body timeout",
	UnsupportedMedia: "unsupported media type",
	Overloaded:       "overloaded",
}

func (r Reason) String() string { return reasonNames[min(int(r), len(reasonNames)-1)] }

// isTemporary reports whether the same request may be admitted later.
func (r Reason) isTemporary() bool {
	switch r {
	case Busy, Completed, Unavailable, Deadline, LeaseLost, Overloaded:
		return true
	default:
		return false
	}
}

// Rejection says why a request was not admitted, or why its handler could not finish.
type Rejection struct {
	Reason Reason
	// RetryAfter is the unrounded delay before a retry. 0 means no advice.
	RetryAfter time.Duration
	// Err is the cause, for errors.Is and errors.As. Its text is not for the client; see Text.
	Err error
	// Stored is the first request's response, if it is to be replayed.
	Stored []byte
}

// Error returns text for logs.
func (r *Rejection) Error() string { return r.Reason.String() + ": " + r.Err.Error() }

// Unwrap returns the cause.
func (r *Rejection) Unwrap() error { return r.Err }

// Text returns a detail that is safe to show to the client, or "" if the Reason says it all.
func (r *Rejection) Text() string {
	var key *KeyError
	if errors.As(r.Err, &key) && r.Reason == key.Reason && r.Reason != Misuse {
		return key.Text
	}
	return ""
}

// compareFingerprint checks which request has the key. A retry of that request gets its stored
// response, and any other request is a Mismatch.
func (r *Rejection) compareFingerprint(fingerprint string) {
	var held *core.NotAcquiredError
	isTaken := r.Reason == Busy || r.Reason == Completed
	if !isTaken || !errors.As(r.Err, &held) {
		return
	}

	// A custom Locker may not set held.Mismatch. An empty fingerprint on either side matches any.
	if fingerprint != "" && held.Fingerprint != "" && held.Fingerprint != fingerprint {
		r.Reason, r.RetryAfter = Mismatch, 0
		return
	}
	r.Stored = held.Result
}

// log reports the rejections that only the service's operators can fix.
func (g *Guard) log(ctx context.Context, r *Rejection) {
	// A request may end before the backend call times out. That is an outage too.
	endedInOutage := (r.Reason == Deadline || r.Reason == Gone) && errors.Is(r.Err, core.ErrUnavailable)

	switch {
	case r.Reason == Misuse && errors.Is(r.Err, core.ErrDenied):
		if n := denials.count(time.Now()); n > 0 {
			slog.ErrorContext(ctx, "latchkit: requests are refused, because the backend denies access",
				"requests", n, "error", r.Err, "next", "check the password and permissions of the backend's user (in Redis, its ACL)")
		}
	case r.Reason == Misuse:
		g.logMisuse(ctx, r.Err)
	case r.Reason == Unavailable, r.Reason == Overloaded, endedInOutage:
		if n := outages.count(time.Now()); n > 0 {
			slog.WarnContext(ctx, "latchkit: requests are refused, because no lock can be taken",
				"requests", n, "error", r.Err, "next", r.outageHint())
		}
	}
}

// outageHint returns what an operator should check.
func (r *Rejection) outageHint() string {
	switch {
	case r.Reason == Overloaded:
		return "too many request bodies are buffered: shorten the wait or lower WithMaxBody"
	case errors.Is(r.Err, core.ErrTooManyWaiters):
		return "too many requests are waiting for one key: find its holder on the debug page or, in Redis, with lockctl show"
	case errors.Is(r.Err, core.ErrClosed):
		return "the locks were closed before the server: call the server's Shutdown first"
	case isLeaseEnded(r.Err) && !errors.Is(r.Err, core.ErrUnavailable):
		return "the caller's lease has ended, and this request would have run under it: " +
			"check whether the caller has given up, as it does when its client hangs up, or has lost its lock"
	default:
		return outageHint
	}
}

// classify finds the Reason for an error of Acquire under ctx. An unknown error is Misuse, so that
// a custom Locker's own failure looks neither like a busy key nor like a temporary outage.
func classify(ctx context.Context, err error) *Rejection {
	if r := classifyContextError(ctx, err); r != nil {
		return r
	}

	var key *KeyError
	if errors.As(err, &key) {
		return &Rejection{Reason: key.Reason, Err: err}
	}
	if errors.Is(err, ErrMismatch) {
		return &Rejection{Reason: Mismatch, Err: err}
	}

	// With ErrInvalidOption the holder is the request itself: a reader that wants to write.
	var held *core.NotAcquiredError
	if errors.As(err, &held) && !errors.Is(err, core.ErrInvalidOption) {
		switch {
		case held.Mismatch:
			return &Rejection{Reason: Mismatch, Err: err}
		case held.Completed:
			return &Rejection{Reason: Completed, RetryAfter: held.RetryAfter, Err: err}
		default:
			return &Rejection{Reason: Busy, RetryAfter: held.RetryAfter, Err: err}
		}
	}

	var quarantine *core.QuarantineError
	if errors.As(err, &quarantine) {
		return &Rejection{Reason: Unavailable, RetryAfter: quarantine.RetryAfter, Err: err}
	}

	switch {
	case isAny(err, core.ErrConflict, core.ErrInvalidOption, core.ErrDenied, core.ErrNoLocker):
		return &Rejection{Reason: Misuse, Err: err}
	case errors.Is(err, core.ErrNotAcquired):
		return &Rejection{Reason: Busy, Err: err}
	case errors.Is(err, core.ErrInvalidKey):
		return &Rejection{Reason: BadKey, Err: err}
	case isAny(err, core.ErrUnavailable, core.ErrClosed, core.ErrTooManyWaiters):
		return &Rejection{Reason: Unavailable, Err: err}
	case isLeaseEnded(err):
		// The request runs under a lease on the same key, and that lease has ended.
		return &Rejection{Reason: Unavailable, Err: err}
	default:
		return &Rejection{Reason: Misuse, Err: err}
	}
}

// classifyContextError returns the Rejection for a wait that ctx ended, and nil otherwise. ctx
// itself must have ended, because a backend's timeout also wraps a context error.
func classifyContextError(ctx context.Context, err error) *Rejection {
	ended := ctx.Err()
	if ended == nil || !isAny(err, ended, context.Cause(ctx)) {
		return nil
	}

	// An outer lock was lost. Nothing has run under this one.
	if lost := Loss(ctx, err); lost != nil {
		return &Rejection{Reason: Unavailable, Err: lost}
	}

	// A server that cancels a request, for example to shut down, gives a cause, and its client
	// still needs a response. A client that leaves gives none.
	if errors.Is(ended, context.Canceled) && context.Cause(ctx) == ended {
		return &Rejection{Reason: Gone, Err: err}
	}
	return &Rejection{Reason: Deadline, Err: err}
}

func isLeaseEnded(err error) bool {
	return isAny(err, core.ErrLost, core.ErrReleased, core.ErrNotHeld, core.ErrMaxHold)
}

func isAny(err error, targets ...error) bool {
	for _, target := range targets {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}
