package web

import (
	"errors"
	"net/http"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web/internal/response"
)

// This file has what all HTTP adapters share of the rule for success. An adapter adds what only its
// framework knows, through [Exchange.Accepts] and by marking the [Recorder], for example with
// CommitIfWhole. [admit.Admission.Conclude] makes the decision.

// errPanicked stands for the error of a handler that did not return.
var errPanicked = errors.New("latchkit: the handler panicked")

// run runs the handler and concludes the admission.
func run(admission *admit.Admission, rec response.Recording, x Exchange) *admit.Rejection {
	// A panic passes through. It is a failure, unless a response was already on its way.
	returned := false
	defer func() {
		if !returned && rec.IsUnderway() {
			_ = conclude(admission, rec, x, errPanicked) // there is no rejection once a response has begun
		}
	}()

	err := x.Run()
	returned = true
	if errors.Is(err, ErrStillRunning) {
		admission.Abandon()
		return nil
	}
	return conclude(admission, rec, x, err)
}

// conclude reports to the admission what the handler did.
func conclude(admission *admit.Admission, rec response.Recording, x Exchange, err error) *admit.Rejection {
	if rec.IsHijacked() {
		return nil // a connection is not a response, so it is never a success
	}

	accepted, ok := x.Accepts(err)
	if !ok {
		// An error does not undo a success that the client may already have seen.
		accepted = isSuccessStatus(rec.Status()) && (err == nil || rec.IsUnderway())
	}

	report := admit.Report{Reply: replyOf(rec), Err: err, Accepted: accepted}
	needsResponse := accepted && err != nil && !rec.HasResponded()
	if needsResponse && admission.CanSucceed(report) {
		x.Render(err)
		rec.MarkErrorRendered()
		report.Reply = replyOf(rec)
	}

	if rec.IsCapturing() { // the closure costs an allocation
		report.Encode = func() []byte { return rec.Encode(err) }
	}
	return admission.Conclude(report)
}

// replyOf returns the kind of response that the handler has begun.
func replyOf(rec response.Recording) admit.Reply {
	switch {
	case !rec.HasStatus():
		return admit.NoReply
	case is2xx(rec.Status()):
		return admit.OKReply
	default:
		return admit.OtherReply
	}
}

// isSuccessStatus reports whether a final status is a success by default. 303 is the response to a
// form that was processed; other redirects say that the request was not.
func isSuccessStatus(status int) bool { return is2xx(status) || status == http.StatusSeeOther }

func is2xx(status int) bool { return status/100 == 2 }

// IsTimeoutStatus reports whether a response that an outer middleware has sent on its own may be that
// of a timeout, which says nothing about the handler.
func IsTimeoutStatus(status int) bool {
	return status == http.StatusRequestTimeout || status >= http.StatusInternalServerError
}
