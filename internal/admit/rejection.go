package admit

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/latchkit/latchkit/core"
)

// Reason is a row of the table of replies.
type Reason uint8

// The rows. What each becomes on the wire is the adapter's.
const (
	Busy        Reason = iota + 1 // another request holds the key
	Completed                     // a request has succeeded, and repetitions are turned away
	Mismatch                      // the key belongs to another request
	BadKey                        // the key is missing, malformed or repeated; a key function's error
	TooLarge                      // the body that holds the key is over the cap
	Unavailable                   // the backend is down or closed, or too many wait
	Deadline                      // the wait was ended by a deadline of the server
	Gone                          // the caller went away while it waited
	Misuse                        // an error of the programmer or the set-up; logged
	LeaseLost                     // the lease ended under the handler
)

func (r Reason) String() string {
	names := [...]string{"", "busy", "completed", "mismatch", "bad key", "too large", "unavailable", "deadline", "gone", "misuse", "lease lost"}
	return names[min(int(r), len(names)-1)]
}

// passing tells whether it makes sense to come again with the same request.
func (r Reason) passing() bool {
	return r == Busy || r == Completed || r == Unavailable || r == Deadline || r == LeaseLost
}

// Rejection is why a request was not admitted, or what became of it when its lease was lost. It is an error, so that it
// can travel as one.
type Rejection struct {
	Reason Reason
	// RetryAfter is when to come again, exactly; 0: no advice.
	RetryAfter time.Duration
	// Err is the reason, for errors.Is and errors.As. Its text is not for the caller: see Text.
	Err error
	// Stored is the first answer, as it was given to Leave, when it is to be given again.
	Stored []byte
}

// Error is for logs.
func (v *Rejection) Error() string { return v.Reason.String() + ": " + v.Err.Error() }

// Unwrap gives the reason.
func (v *Rejection) Unwrap() error { return v.Err }

// Text is what may be shown to the caller beside the Reason: our own words only. It is empty where the Reason says it all.
func (v *Rejection) Text() string {
	var key *KeyError
	if errors.As(v.Err, &key) && (v.Reason == BadKey || v.Reason == TooLarge) {
		return key.Text
	}
	return ""
}

// compare looks whose key it is that a request did not get: that of the same one, whose answer is then given again, or another's.
func (v *Rejection) compare(fingerprint string) {
	var held *core.NotAcquiredError
	if !errors.As(v.Err, &held) || v.Reason != Busy && v.Reason != Completed {
		return
	}
	if held.Fingerprint != "" && held.Fingerprint != fingerprint {
		v.Reason, v.RetryAfter = Mismatch, 0
		return
	}
	v.Stored = held.Result
}

// log tells of what only the people who run the service can mend.
func (v *Rejection) log(ctx context.Context) {
	switch {
	case v.Reason == Misuse:
		slog.ErrorContext(ctx, "latchkit: request refused by a mistake in the program or its set-up", "error", v.Err)
	case v.Reason == Unavailable, (v.Reason == Deadline || v.Reason == Gone) && errors.Is(v.Err, core.ErrUnavailable): // before the store has given up
		if n := outages.count(time.Now()); n > 0 {
			slog.WarnContext(ctx, "latchkit: requests are refused, because no lock can be taken", "requests", n, "error", v.Err,
				"next", v.next())
		}
	}
}

// next says what to look at in an outage.
func (v *Rejection) next() string {
	switch {
	case isAny(v.Err, core.ErrTooManyWaiters):
		return "too many requests wait for one key: lockctl show tells who has it"
	case isAny(v.Err, core.ErrClosed):
		return "the locks were closed before the server: call Shutdown of the server first"
	default:
		return "see whether Redis is up, reachable, writable and not full"
	}
}

// classify says in which Reason an error of Acquire under ctx belongs. Anything it does not know is Misuse: a Locker that
// fails in its own way must not look like a busy key, or like an outage that passes.
func classify(ctx context.Context, err error) *Rejection {
	if v := ended(ctx, err); v != nil {
		return v
	}
	var key *KeyError
	if errors.As(err, &key) {
		return &Rejection{Reason: key.Reason, Err: err}
	}
	var held *core.NotAcquiredError
	if errors.As(err, &held) && !errors.Is(err, core.ErrInvalidOption) { // who reads and wants to write waits for himself
		row := Busy
		if held.Completed {
			row = Completed
		}
		return &Rejection{Reason: row, RetryAfter: held.RetryAfter, Err: err}
	}
	var quarantine *core.QuarantineError
	if errors.As(err, &quarantine) {
		return &Rejection{Reason: Unavailable, RetryAfter: quarantine.RetryAfter, Err: err}
	}
	switch {
	case isAny(err, core.ErrConflict, core.ErrInvalidOption, core.ErrDenied, core.ErrNoLocker):
		return &Rejection{Reason: Misuse, Err: err}
	case isAny(err, core.ErrNotAcquired):
		return &Rejection{Reason: Busy, Err: err}
	case isAny(err, core.ErrInvalidKey):
		return &Rejection{Reason: BadKey, Err: err}
	case isAny(err, core.ErrUnavailable, core.ErrClosed, core.ErrTooManyWaiters, core.ErrLost, core.ErrReleased,
		core.ErrNotHeld, core.ErrMaxHold):
		// The last four: the request runs under a lease of the same key that has ended.
		return &Rejection{Reason: Unavailable, Err: err}
	default:
		return &Rejection{Reason: Misuse, Err: err}
	}
}

// ended is the Rejection when it was ctx that ended the wait. An error that merely contains a timeout of the backend's
// is not that, so ctx itself must have ended.
func ended(ctx context.Context, err error) *Rejection {
	cause := ctx.Err()
	if cause == nil || !isAny(err, cause, context.Cause(ctx)) {
		return nil
	}
	if lost := Loss(ctx, err); lost != nil { // of a lock further out; under this one nothing has run
		return &Rejection{Reason: Unavailable, Err: lost}
	}
	// A server that cancels for a reason of its own (it shuts down) says so by a cause; a caller that has gone
	// leaves none. The former still gets an answer.
	if errors.Is(cause, context.Canceled) && context.Cause(ctx) == cause {
		return &Rejection{Reason: Gone, Err: err}
	}
	return &Rejection{Reason: Deadline, Err: err}
}

func isAny(err error, targets ...error) bool {
	for _, t := range targets {
		if errors.Is(err, t) {
			return true
		}
	}
	return false
}
