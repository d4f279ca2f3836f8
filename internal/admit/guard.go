package admit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/latchkit/latchkit/core"
)

const defaultRetryAfter = time.Second

var errOverBudget = &KeyError{Reason: Overloaded, Text: "too many large requests are waiting; send this one again later"}

// Guard admits requests to a handler. Its fields are set before the first Enter; from then on it is
// safe for concurrent use.
type Guard struct {
	// Locker takes the locks. If it is nil, core.Default() is looked up for each request.
	Locker core.Locker
	// Acquire holds the options for each Acquire.
	Acquire []core.Option
	// AcquireByOperation replaces Acquire for some values of Request.Operation. It may be nil.
	AcquireByOperation map[string][]core.Option
	// PerRoute locks one operation on the resource instead of the resource.
	PerRoute bool
	// Cooldown is how long an operation is rejected after it has succeeded. 0 disables it.
	Cooldown time.Duration
	// Replay is how long a successful response is stored for retries. 0 disables it.
	Replay time.Duration
	// SubmissionKeep makes admissions submissions without Replay, as for streams; see SubmissionOf.
	SubmissionKeep time.Duration
	// Detached lets the handler continue after its client has left.
	Detached bool
	// RetryAfter is the delay advised when the key is busy or the backend unavailable. 0 means 1s.
	RetryAfter time.Duration
	// RefuseDegraded rejects requests whose lock only a fallback could grant.
	RefuseDegraded bool
	// ForHandlers is set if the errors given to Refuse are a handler's own, and may be nil.
	ForHandlers bool
	// ForStreams is set for RPC streams. They may last for hours, so their locks are never stuck.
	ForStreams bool

	failedOpen *logThrottle // nil without EnableFailOpen
	keyErrors  logThrottle  // of the user's own key functions

	// These are guarded by countersMu.
	mistakes         map[string]*logThrottle // see logMisuse
	hasWarnedOfFence bool                    // see WarnIfFencesSubmission
}

// Request is what a Guard needs to know about a request.
type Request struct {
	Key string
	// Operation is what the request does to the resource, such as "POST /orders/:order/pay".
	Operation string
	// Fingerprint distinguishes different requests with the same Key. Only Replay uses it.
	Fingerprint string
	// ClientDeadline is when the client stops waiting, if the protocol has put that on the context.
	// It ends the wait for the lock, but not a detached handler.
	ClientDeadline time.Time
	// OverBudget is set if there is no memory to keep the request while it waits. It then gets a key
	// only if that is free, and is otherwise rejected as Overloaded.
	OverBudget bool
}

// Enter takes the locks for r. It returns either a Rejection or an Admission, which the caller must
// release even if the handler panics.
func (g *Guard) Enter(ctx context.Context, r Request) (*Admission, *Rejection) {
	if err := checkKey(r.Key); err != nil {
		return nil, g.Refuse(ctx, err)
	}

	first, second := g.keys(r)
	a := &Admission{guard: g, outer: revealAdmission(ctx), ctx: ctx}
	if keep := cmp.Or(g.Replay, g.SubmissionKeep); keep > 0 {
		a.submission = &submissionState{Submission: Submission{Key: first, Fingerprint: r.Fingerprint, Keep: keep}}
	}

	confirm := func() bool { return true }
	if g.Detaches() {
		confirm = a.detach(r.ClientDeadline)
	}

	options := g.optionsFor(r.Operation)
	err := a.acquire(0, first, r.Fingerprint, !r.OverBudget, options)
	if err == nil && second != "" {
		err = a.acquire(1, second, "", !r.OverBudget, options)
	}
	if err != nil && !a.tryFailOpen(cmp.Or(second, first), err) {
		waitEnded := a.ctx.Err() != nil && errors.Is(err, a.ctx.Err())
		a.Release()
		return nil, g.rejectAcquire(ctx, r, err, waitEnded)
	}

	if !confirm() {
		a.Release()
		return nil, g.Refuse(ctx, ctx.Err())
	}
	return a, nil
}

// rejectAcquire returns the Rejection for a failed Acquire. waitEnded reports whether the context
// of that Acquire ended it, which for a detached admission is not ctx itself.
func (g *Guard) rejectAcquire(ctx context.Context, r Request, err error, waitEnded bool) *Rejection {
	// A detached context has its own timer, which may fire before that of ctx. Deriving a context
	// with the same deadline makes an expired deadline visible at once.
	if deadline, ok := ctx.Deadline(); ok {
		var cancel func()
		ctx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}

	// The client's deadline reaches a detached context as a cancellation.
	if ended := ctx.Err(); waitEnded && ended != nil && !errors.Is(err, ended) {
		err = fmt.Errorf("%w: %w", err, ended)
	}
	return g.reject(ctx, r, err)
}

// Detaches reports whether handlers continue after their client has left or timed out.
func (g *Guard) Detaches() bool { return g.Detached || g.Replay > 0 }

// keys returns the one or two keys that r takes, in order. A success is recorded under the first.
//
// The lock belongs to the resource, but a cooldown belongs to the operation: after a payment, an
// order can be cancelled but not paid again. The operation's key comes first, so that a second
// payment is reported as completed even while the cancellation holds the order.
func (g *Guard) keys(r Request) (first, second string) {
	switch {
	case g.PerRoute:
		return WithoutBraces(r.Operation) + " " + r.Key, ""
	case g.HasCooldown():
		return WithoutBraces(r.Operation) + " " + r.Key, r.Key
	}
	return r.Key, ""
}

// HasCooldown reports whether a cooldown applies, which needs Request.Operation. Replay overrides it.
func (g *Guard) HasCooldown() bool { return g.Cooldown > 0 && g.Replay == 0 }

// Refuse returns the Rejection for an error of Acquire. It logs outages and programming errors.
func (g *Guard) Refuse(ctx context.Context, err error) *Rejection {
	return g.reject(ctx, Request{}, err)
}

// RefuseKey returns the Rejection for a request whose key could not be read. A key function's error
// is the client's fault, unless ctx has ended or a KeyError says otherwise.
func (g *Guard) RefuseKey(ctx context.Context, err error) *Rejection {
	return g.Refuse(ctx, asKeyError(ctx, err))
}

// asKeyError wraps the error of a user's own key function in a KeyError, and returns others unchanged.
func asKeyError(ctx context.Context, err error) error {
	if errors.As(err, new(*KeyError)) || classifyContextError(ctx, err) != nil {
		return err
	}
	return &KeyError{Reason: BadKey, Text: "the request carries no usable key", Cause: err, IsCustom: true}
}

func (g *Guard) reject(ctx context.Context, r Request, err error) *Rejection {
	rejection := classify(ctx, err)
	if g.Replay > 0 {
		rejection.compareFingerprint(r.Fingerprint)
	}
	if r.OverBudget && rejection.Reason == Busy {
		rejection = &Rejection{Reason: Overloaded, Err: errOverBudget}
	}
	return g.finish(ctx, rejection)
}

// finish sets the retry delay of a Rejection and logs it. What remains of a cooldown or a
// quarantine is exact, and is left as it is.
func (g *Guard) finish(ctx context.Context, r *Rejection) *Rejection {
	delay := g.RetryAfter
	if delay <= 0 {
		delay = defaultRetryAfter
	}

	switch {
	case r.Reason == Completed && g.Replay > 0:
		// A retry after the record expires would do the work a second time.
		r.RetryAfter = 0
	case r.Reason == Busy && r.RetryAfter > 0:
		// The holder's TTL is only an upper bound: a 30s lease says nothing about a 200ms handler.
		r.RetryAfter = min(r.RetryAfter, delay)
	case r.RetryAfter <= 0 && r.Reason.isTemporary():
		r.RetryAfter = delay
	}

	g.log(ctx, r)
	g.logKeyError(ctx, r)
	return r
}

// logKeyError logs the error of a user's own key function, such as a failed lookup of the session.
// Each Guard has its own rate, so that one route's errors do not hide another's.
func (g *Guard) logKeyError(ctx context.Context, r *Rejection) {
	if r.Reason != BadKey {
		return
	}

	var key *KeyError
	if !errors.As(r.Err, &key) || !key.IsCustom {
		return
	}
	if n := g.keyErrors.count(time.Now()); n > 0 {
		slog.WarnContext(ctx, "latchkit: requests are refused, because a key function has returned an error",
			"requests", n, "error", key.Error(), "next", "clients are told that their request is invalid: check that it is")
	}
}

// LogIgnoredKeyError is for a request that passes without a lock although its key could not be read.
// It logs err if that comes from a user's own key function.
func (g *Guard) LogIgnoredKeyError(ctx context.Context, err error) {
	var key *KeyError
	if errors.Is(err, ErrNoKey) || !errors.As(asKeyError(ctx, err), &key) || !key.IsCustom {
		return
	}
	if n := g.keyErrors.count(time.Now()); n > 0 {
		slog.WarnContext(ctx, "latchkit: requests without a route run unlocked, because a key function has returned an error",
			"requests", n, "error", key.Error(), "next", "duplicates reach the NoRoute handler: check the key function")
	}
}
