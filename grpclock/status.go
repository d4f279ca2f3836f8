package grpclock

import (
	"context"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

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
// ErrorOf returns nil for nil. It does not change an error that is itself a status, such as
// that of a call to another service which a lost lease has canceled. Other errors, including a
// context's or your database's, are unchanged, and may name keys or hosts.
//
// [When a request still runs twice]: https://github.com/latchkit/latchkit/blob/main/docs/duplicates.md#when-a-request-still-runs-twice
func ErrorOf(ctx context.Context, err error) error {
	// errors.As would also find a status that core.Do has joined with the loss of its lease.
	if _, isStatus := err.(interface{ GRPCStatus() *status.Status }); isStatus {
		return err
	}
	if e := rpc.ErrorOf(ctx, err); e != nil {
		return &rejectionError{status.FromProto(e.Status), e}
	}
	return err
}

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
