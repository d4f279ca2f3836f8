package rpc

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"time"

	"google.golang.org/genproto/googleapis/rpc/code"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/latchkit/latchkit/internal/admit"
)

// The domain and the reasons of the ErrorInfo in a rejection's status.
const (
	ErrorDomain = "latchkit"

	ReasonBusy        = "LOCK_BUSY"
	ReasonCompleted   = "LOCK_COMPLETED"
	ReasonMismatch    = "LOCK_KEY_REUSED"
	ReasonInvalidKey  = "LOCK_KEY_INVALID"
	ReasonUnavailable = "LOCK_UNAVAILABLE"
	ReasonWaitEnded   = "LOCK_WAIT_ENDED"
	ReasonMisuse      = "LOCK_MISCONFIGURED"
	ReasonLeaseLost   = "LOCK_LEASE_LOST"
)

// PushbackTrailer is the trailer that delays the retries of a gRPC client's service config. See
// https://github.com/grpc/proposal/blob/master/A6-client-retries.md#pushback.
const PushbackTrailer = "grpc-retry-pushback-ms"

// Error is a rejection as the client receives it. An adapter wraps it in its framework's error, so
// that outer interceptors can match the cause and outer locks can recognize it.
type Error struct {
	Status *spb.Status

	// Pushback is the value of [PushbackTrailer], or empty. Only a busy key has one: an outage is
	// better met with the client's growing backoff, and after a lost lease only the client knows
	// whether a handler that ran in part may run again.
	Pushback string

	cause error
}

// Error returns the message of the status. It omits the cause, which may name keys and hosts.
func (e *Error) Error() string { return e.Status.Message }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.cause }

// isRejection reports whether err is the rejection of an inner lock.
func isRejection(err error) bool { return err != nil && errors.As(err, new(*Error)) }

// newError converts the rejection of the call that ctx belongs to.
func newError(ctx context.Context, r *admit.Rejection) *Error {
	statusCode, reason, message := describeRejection(ctx, r)
	e := &Error{Status: &spb.Status{Code: int32(statusCode), Message: message}, cause: r.Err}

	if r.RetryAfter > 0 && r.Reason != admit.Deadline {
		e.addDetail(&errdetails.RetryInfo{RetryDelay: durationpb.New(r.RetryAfter)})
	}
	e.addDetail(&errdetails.ErrorInfo{Reason: reason, Domain: ErrorDomain})

	if r.Reason == admit.Busy {
		e.Pushback = pushback(r.RetryAfter)
	}
	return e
}

// pushback returns delay plus a random 0 to 50 %, in milliseconds. A client adds no jitter of its own
// to a pushback, so callers that were rejected together would otherwise collide at every retry.
func pushback(delay time.Duration) string {
	millis := (delay + time.Millisecond - 1).Milliseconds() // rounded up, so that no retry is too early
	return strconv.FormatInt(millis+rand.N(millis/2+1), 10)
}

func (e *Error) addDetail(detail proto.Message) {
	if packed, err := anypb.New(detail); err == nil {
		e.Status.Details = append(e.Status.Details, packed)
	}
}

func describeRejection(ctx context.Context, r *admit.Rejection) (statusCode code.Code, reason, message string) {
	switch r.Reason {
	case admit.Busy:
		return code.Code_ABORTED, ReasonBusy, "another request for this resource is being handled"
	case admit.Completed:
		return code.Code_ALREADY_EXISTS, ReasonCompleted, "the request was completed before"
	case admit.Mismatch:
		return code.Code_INVALID_ARGUMENT, ReasonMismatch, "the key belongs to another request"
	case admit.BadKey, admit.TooLarge, admit.BodyTimeout, admit.UnsupportedMedia:
		return code.Code_INVALID_ARGUMENT, ReasonInvalidKey, r.Text()
	case admit.Unavailable, admit.Overloaded:
		return code.Code_UNAVAILABLE, ReasonUnavailable, "the request cannot be handled now"
	case admit.Deadline, admit.Gone:
		// ctx may not have ended yet: a detached admission has its own timer, which can fire first.
		statusCode = code.Code_DEADLINE_EXCEEDED
		if errors.Is(ctx.Err(), context.Canceled) {
			statusCode = code.Code_CANCELLED
		}
		return statusCode, ReasonWaitEnded, "the call ended while it was waiting for the lock"
	case admit.LeaseLost:
		return code.Code_ABORTED, ReasonLeaseLost, "the request was interrupted"
	default:
		return code.Code_INTERNAL, ReasonMisuse, "the server is not set up to handle this request"
	}
}
