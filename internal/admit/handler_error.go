package admit

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/latchkit/latchkit/core"
)

// droppedResults counts the requests of the whole process that ended with core.ErrResultDropped.
var droppedResults logThrottle

// RefuseHandlerError returns the Rejection for an error of latchkit that a handler has got under ctx,
// and nil for any other error. Unlike [Guard.Refuse], it allows for work that has already run.
func (g *Guard) RefuseHandlerError(ctx context.Context, err error) *Rejection {
	// The end of a lease comes first, because an outage may have caused it. As Unavailable, it would
	// tell the client that nothing has run.
	if lost := Loss(ctx, err); lost != nil {
		return g.refuseInterrupted(ctx, lost)
	}

	switch cause := context.Cause(ctx); {
	case isLoss(cause) && isRefusal(err):
		return g.refuseInterrupted(ctx, fmt.Errorf("%w: %w", cause, err))
	case isLeaseEnded(err): // the handler has used a lease after its release or transfer
		return g.refuseInterrupted(ctx, err)
	case errors.Is(err, core.ErrResultDropped):
		logDroppedResult(ctx, err)
		return &Rejection{Reason: Completed, Err: err} // no RetryAfter, because the work is done
	case !isRefusal(err):
		return nil
	}

	rejection := g.Refuse(ctx, err)
	if rejection.Reason == BadKey && rejection.Text() == "" { // the errors of core have no text for clients
		rejection.Err = Invalid("the request has no usable key", err)
	}
	return rejection
}

// refuseInterrupted returns the Rejection for a handler whose lease has ended.
func (g *Guard) refuseInterrupted(ctx context.Context, err error) *Rejection {
	// The engine logs a lost lease, but not the calls that it refuses once it is closed.
	if errors.Is(err, core.ErrClosed) {
		g.log(ctx, &Rejection{Reason: Unavailable, Err: err})
	}
	return g.finish(ctx, &Rejection{Reason: LeaseLost, Err: err})
}

// isRefusal reports whether err is one with which latchkit refuses to run a handler's work.
func isRefusal(err error) bool {
	return errors.As(err, new(*KeyError)) || isAny(err, ErrMismatch,
		core.ErrNotAcquired, core.ErrUnavailable, core.ErrTooManyWaiters, core.ErrInvalidKey,
		core.ErrInvalidOption, core.ErrNoLocker, core.ErrConflict, core.ErrDenied)
}

func logDroppedResult(ctx context.Context, err error) {
	if n := droppedResults.count(time.Now()); n > 0 {
		slog.WarnContext(ctx, "latchkit: requests get no result, although their work is done",
			"requests", n, "error", err, "next", "clients are told that the request is completed: check the size and the type of the result")
	}
}
