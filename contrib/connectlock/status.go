package connectlock

import (
	"context"
	"errors"
	"os"

	"connectrpc.com/connect"
	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/latchkit/latchkit/internal/admit/rpc"
)

// ErrorDomain is the domain of the ErrorInfo in the status of every rejection.
const ErrorDomain = rpc.ErrorDomain

// The reasons in the ErrorInfo of a rejection.
const (
	ReasonBusy        = rpc.ReasonBusy        // ABORTED: another call holds the key
	ReasonCompleted   = rpc.ReasonCompleted   // ALREADY_EXISTS: a call with this key has succeeded
	ReasonMismatch    = rpc.ReasonMismatch    // INVALID_ARGUMENT: the key belongs to another request
	ReasonInvalidKey  = rpc.ReasonInvalidKey  // INVALID_ARGUMENT: the call has no valid key
	ReasonUnavailable = rpc.ReasonUnavailable // UNAVAILABLE: the backend is unavailable
	ReasonWaitEnded   = rpc.ReasonWaitEnded   // DEADLINE_EXCEEDED, CANCELLED: the call ended while waiting
	ReasonMisuse      = rpc.ReasonMisuse      // INTERNAL: a configuration error, which the server logs
	ReasonLeaseLost   = rpc.ReasonLeaseLost   // ABORTED: the lease ended while the handler ran
)

// ErrorOf returns the status that an interceptor would give for an error of latchkit, also a wrapped
// or joined one. It is for handlers that take a lock themselves. ctx is the context of the call that
// failed: for work under a lease, pass the lease's context, which shows whether the lease was lost.
//
// After the commit, log an error of Release, Extend or another lock, and return the response.
// Otherwise a retry repeats the work.
//
// The status names no key or host, and errors.Is still finds its cause. An outer [WithReplay] never
// stores it, and it has no pushback trailer. Outages, configuration errors and dropped results are
// logged at a limited rate.
//
// A lost lease gives [ReasonLeaseLost], even if an outage caused it or core.Do has joined it to a
// status. core.ErrClosed gives that reason too, and core.ErrResultDropped gives [ReasonCompleted].
//
// core.Do and core.Once report a lost lease even after their function has succeeded. Retry ABORTED
// only if the work is safe to repeat. Under WithReplay, call [MarkDone] inside the function, after
// the commit; [When a request still runs twice] has its limits. If core.WithMaxHold or Close ends
// their function, only that function's context shows it, so call ErrorOf inside the function too.
//
// ErrorOf returns nil for nil. It does not change an error that is itself a *connect.Error, such as
// that of a call to another service which a lost lease has canceled. Other errors, including a
// context's or your database's, are unchanged, and may name keys or hosts.
//
// [When a request still runs twice]: https://github.com/latchkit/latchkit/blob/main/docs/duplicates.md#when-a-request-still-runs-twice
func ErrorOf(ctx context.Context, err error) error {
	if _, isStatus := err.(*connect.Error); isStatus { //nolint:errorlint // core.Do may join a status with the loss of its lease
		return err
	}
	if e := rpc.ErrorOf(ctx, err); e != nil {
		return newError(e.Status, e)
	}
	return err
}

// reject returns a rejection as the call's error. Outer interceptors can match its cause.
func reject(e *rpc.Error) error {
	err := newError(e.Status, e)
	if e.Pushback != "" {
		err.Meta().Set(rpc.PushbackTrailer, e.Pushback)
	}
	return err
}

// newError returns an error with the code and details of status, and the message of underlying.
func newError(status *spb.Status, underlying error) *connect.Error {
	err := connect.NewError(connect.Code(status.Code), underlying)
	for _, packed := range status.Details {
		detail, _ := connect.NewErrorDetail(packed) // Never fails for an Any.
		err.AddDetail(detail)
	}
	return err
}

// statusOf returns the status that connect sends for a handler's error.
func statusOf(err error) *spb.Status {
	connectErr := asConnectError(err)
	status := &spb.Status{Code: int32(connectErr.Code()), Message: connectErr.Message()}
	for _, detail := range connectErr.Details() {
		status.Details = append(status.Details, &anypb.Any{TypeUrl: "type.googleapis.com/" + detail.Type(), Value: detail.Bytes()})
	}
	return status
}

// asConnectError gives err the code that connect would give it.
func asConnectError(err error) *connect.Error {
	var connectErr *connect.Error
	switch {
	case errors.As(err, &connectErr):
		return connectErr
	case errors.Is(err, context.Canceled):
		return connect.NewError(connect.CodeCanceled, err)
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return connect.NewError(connect.CodeDeadlineExceeded, err)
	default:
		return connect.NewError(connect.CodeUnknown, err)
	}
}
