package httplock

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/latchkit/latchkit/internal/admit"
)

// StatusClientGone is the status of a request whose client left while it waited. Only the access
// log sees it.
const StatusClientGone = 499

// The types of a Refusal. Each is the URL of its description.
const (
	TypeBusy             = types + "Busy"
	TypeCompleted        = types + "Completed"
	TypeMismatch         = types + "Mismatch"
	TypeBadKey           = types + "Bad_key"
	TypeTooLarge         = types + "Too_large"
	TypeBodyTimeout      = types + "Body_timeout"
	TypeUnsupportedMedia = types + "Unsupported_media"
	TypeUnavailable      = types + "Unavailable"
	TypeInternal         = types + "Internal"
	// TypeBlank adds nothing to the status.
	TypeBlank = "about:blank"

	types = "https://pkg.go.dev/github.com/latchkit/latchkit/httplock#hdr-"
)

// Refusal describes a rejected request as the client sees it. Error handlers receive it as an
// error, and errors.Is and errors.As find its cause, such as [core.ErrNotAcquired],
// [core.ErrUnavailable] or [core.ErrInvalidKey].
type Refusal struct {
	// Status is the status of the response: 400, 408, 409, 413, 415, 422, 499, 500 or 503.
	Status int
	// Type, Title and Detail are the members of the problem (RFC 9457); Detail is often empty. They
	// contain neither what the client sent nor internal errors.
	Type, Title, Detail string
	// RetryAfter is the delay before a retry. 0 means no advice.
	RetryAfter time.Duration

	cause error
}

// Error returns text for logs. It includes the cause and the key.
func (r *Refusal) Error() string {
	return fmt.Sprintf("latchkit: refused with %d: %v", r.Status, r.cause)
}

// Unwrap returns the cause.
func (r *Refusal) Unwrap() error { return r.cause }

// Write sends the refusal as application/problem+json with the headers of [Refusal.Advise], or as a
// bare status if the client has left. Nothing may have been written before.
func (r *Refusal) Write(w http.ResponseWriter) {
	r.Advise(w.Header())
	if r.Status == StatusClientGone {
		w.WriteHeader(r.Status)
		return
	}
	body, _ := r.MarshalJSON() // cannot fail for strings and a number
	w.Header().Set("Content-Type", "application/problem+json")
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(r.Status)
	_, _ = w.Write(body) // the client may have left
}

// Advise sets the Retry-After header, rounded up to seconds, if there is a delay to advise. For a
// completed request it also sets "X-Should-Retry: false". Many generated clients repeat every 409 that
// lacks it, and after a cooldown the work would run again.
func (r *Refusal) Advise(header http.Header) {
	if r.Type == TypeCompleted {
		header.Set("X-Should-Retry", "false")
	}
	if r.RetryAfter > 0 {
		seconds := (r.RetryAfter + time.Second - 1) / time.Second
		header.Set("Retry-After", strconv.FormatInt(int64(seconds), 10))
	}
}

// MarshalJSON returns the members of the problem.
func (r *Refusal) MarshalJSON() ([]byte, error) {
	return json.Marshal(struct {
		Type   string `json:"type"`
		Title  string `json:"title"`
		Status int    `json:"status"`
		Detail string `json:"detail,omitempty"`
	}{r.Type, r.Title, r.Status, r.Detail})
}

// handlerGuard rejects requests on behalf of handlers. They share it, and so the rate of its log.
var handlerGuard = admit.Guard{ForHandlers: true}

// RefusalOf returns the response for err, such as 409 for a busy key and 503 for an outage or a lost
// lease. It is for handlers that use the core API or package sqllock, and ctx is the request's
// context. It logs outages, programming errors and the errors of custom key functions.
//
// [core.Do] and [core.Once] can report a lost lease after their function has committed, so a retry
// after that 503 can repeat the work. For money, use sqllock.Once.
//
// It knows the errors of core and of this package's key functions, and sqllock.ErrMismatch. The error
// of a custom [KeyFunc] is a 400 if it wraps [core.ErrInvalidKey] or an error of net/http about the
// request, such as [http.ErrNoCookie], or if the function is inside [Named], [Join], [Int] or [UUID].
// Any other error might as well be the server's, and is a 500; see [RefusalOfKey].
func RefusalOf(ctx context.Context, err error) *Refusal {
	var rejection *admit.Rejection
	switch {
	case errors.As(err, &rejection):
	case isRequestError(err):
		rejection = handlerGuard.RefuseKey(ctx, err)
	default:
		rejection = handlerGuard.Refuse(ctx, err)
	}

	// A mismatch must not be stored as the response to its key, whatever WithSuccess says.
	if rejection.Reason == admit.Mismatch {
		admit.MarkRejected(ctx)
	}

	r := refusals[rejection.Reason]
	r.RetryAfter, r.cause = rejection.RetryAfter, rejection.Err
	if text := rejection.Text(); text != "" {
		r.Detail = text
	}
	return &r
}

// isRequestError reports whether net/http has found that the request lacks what was asked of it.
func isRequestError(err error) bool {
	for _, target := range []error{http.ErrNoCookie, http.ErrMissingFile, http.ErrNotMultipart, http.ErrMissingBoundary} {
		if errors.Is(err, target) {
			return true
		}
	}

	var tooLarge *http.MaxBytesError
	return errors.As(err, &tooLarge)
}

// RefusalOfKey returns the response that the middleware would give for any error of a [KeyFunc]. That
// is 400, unless a key function of this package reports a more exact cause.
func RefusalOfKey(ctx context.Context, err error) *Refusal {
	return RefusalOf(ctx, handlerGuard.RefuseKey(ctx, err))
}

// refusals maps each reason to its HTTP response.
var refusals = map[admit.Reason]Refusal{
	admit.Busy: {Status: http.StatusConflict, Type: TypeBusy,
		Title: "The resource is busy", Detail: "Another request for this resource is being handled."},
	admit.Completed: {Status: http.StatusConflict, Type: TypeCompleted,
		Title: "The request was completed", Detail: "Not long ago, a request for this resource was completed."},
	admit.Mismatch: {Status: http.StatusUnprocessableEntity, Type: TypeMismatch,
		Title: "The key belongs to another request", Detail: "This key was used for a different request. Resend the original unchanged. Use a new key only for new work."},
	admit.BadKey: {Status: http.StatusBadRequest, Type: TypeBadKey,
		Title: "The request has no usable key"},
	admit.TooLarge: {Status: http.StatusRequestEntityTooLarge, Type: TypeTooLarge,
		Title: "The body is too large"},
	admit.BodyTimeout: {Status: http.StatusRequestTimeout, Type: TypeBodyTimeout,
		Title: "The body did not arrive in time"},
	admit.UnsupportedMedia: {Status: http.StatusUnsupportedMediaType, Type: TypeUnsupportedMedia,
		Title: "The key cannot be read from this kind of body"},
	admit.Overloaded: {Status: http.StatusServiceUnavailable, Type: TypeUnavailable,
		Title: "The resource cannot be locked now", Detail: "Too many requests are waiting."},
	admit.Unavailable: {Status: http.StatusServiceUnavailable, Type: TypeUnavailable,
		Title: "The resource cannot be locked now", Detail: "The request cannot be handled now."},
	admit.LeaseLost: {Status: http.StatusServiceUnavailable, Type: TypeUnavailable,
		Title: "The resource cannot be locked now", Detail: "The request was interrupted."},
	admit.Deadline: {Status: http.StatusServiceUnavailable, Type: TypeUnavailable,
		Title: "The resource cannot be locked now", Detail: "The request has waited for too long."},
	admit.Gone: {Status: StatusClientGone, Type: TypeBlank, Title: "The client has gone"},
	admit.Misuse: {Status: http.StatusInternalServerError, Type: TypeInternal,
		Title: "Internal error"},
}
