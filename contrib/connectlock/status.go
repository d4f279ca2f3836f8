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
	ReasonCompleted   = rpc.ReasonCompleted   // ALREADY_EXISTS: the call has already succeeded
	ReasonMismatch    = rpc.ReasonMismatch    // INVALID_ARGUMENT: the key belongs to another request
	ReasonInvalidKey  = rpc.ReasonInvalidKey  // INVALID_ARGUMENT: the call has no valid key
	ReasonUnavailable = rpc.ReasonUnavailable // UNAVAILABLE: the backend is unavailable
	ReasonWaitEnded   = rpc.ReasonWaitEnded   // DEADLINE_EXCEEDED, CANCELLED: the call ended while waiting
	ReasonMisuse      = rpc.ReasonMisuse      // INTERNAL: a configuration error, which the server logs
	ReasonLeaseLost   = rpc.ReasonLeaseLost   // ABORTED: the lease ended while the handler ran
)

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
