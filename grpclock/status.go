package grpclock

import (
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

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

// rejectionError is a status for the client, and wraps the cause for outer interceptors. Its text is
// that of the status, so an interceptor that wraps it reveals nothing more to the client.
type rejectionError struct {
	status *status.Status
	cause  *rpc.Error
}

func (r *rejectionError) Error() string              { return r.status.String() }
func (r *rejectionError) GRPCStatus() *status.Status { return r.status }
func (r *rejectionError) Unwrap() error              { return r.cause }

// reject sets the trailer of a rejection and returns the call's error.
func reject(e *rpc.Error, setTrailer func(metadata.MD)) error {
	if e.Pushback != "" {
		setTrailer(metadata.Pairs(rpc.PushbackTrailer, e.Pushback))
	}
	return &rejectionError{status.FromProto(e.Status), e}
}
