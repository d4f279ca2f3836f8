package fiberlock

import (
	"bytes"
	"log/slog"
	"strings"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/internal/admit"
)

// fiber's timeout middleware responds while the handler is still running, and marks the context as
// abandoned. In v3.5 its OnTimeout writes into the response that the handler still uses, and so does
// the app's error handler if OnTimeout returns an error. What the lock then finds there is a mixture.

// timeoutSharesResponse is set before v3.7, which gives OnTimeout a response of its own.
var timeoutSharesResponse = strings.HasPrefix(fiber.Version, "3.5.") || strings.HasPrefix(fiber.Version, "3.6.")

// hasTimedOut reports whether an outer timeout middleware has responded.
func (x *exchange) hasTimedOut() bool { return x.c.IsAbandoned() && x.hasRequestEnded() }

// hasInnerTimeoutFired reports whether a timeout inside the lock has returned without its handler.
// Unlike an outer one, it leaves the request's context alive.
func (x *exchange) hasInnerTimeoutFired() bool {
	return x.c.IsAbandoned() && !x.hasRequestEnded() && x.c.RequestCtx().LastTimeoutErrorResponse() != nil
}

func (x *exchange) hasRequestEnded() bool { return admit.HasRequestEnded(x.request.Context()) }

// markResponse lets isResponseShared recognize a copy of the handler's response. The mark is the
// connection's address, which fasthttp copies with a response but never sends.
func (x *exchange) markResponse() {
	_, hasDeadline := x.request.Context().Deadline()
	if conn := x.c.RequestCtx().Conn(); hasDeadline && conn != nil {
		x.c.Response().ParseNetConn(conn)
		x.isMarked = true
	}
}

// isResponseShared reports whether an outer timeout has used the handler's response for its own.
func (x *exchange) isResponseShared() bool {
	if !x.isMarked || !x.hasTimedOut() {
		return false
	}

	sent, response := x.c.RequestCtx().LastTimeoutErrorResponse(), x.c.Response()
	if sent == nil {
		return false
	}

	// If OnTimeout has reset the response, the mark is gone from both. What it wrote next is then in both.
	wasReset := response.RemoteAddr() == nil
	hasSameStatus := sent.StatusCode() == response.StatusCode()
	hasSameStart := len(sent.Body()) > 0 && !response.IsBodyStream() && bytes.HasPrefix(response.Body(), sent.Body())
	return sent.RemoteAddr() != nil || wasReset && (hasSameStatus || hasSameStart)
}

// recordShared records the outcome of a handler that returned nil and had to share its response.
// That response is never stored.
func (x *exchange) recordShared() {
	x.rec.MarkIncomplete()

	// A handler that responds with c.JSON alone leaves the status as the timeout has set it. So only a
	// status that cannot be the timeout's is evidence of a failure.
	status, sent := x.c.Response().StatusCode(), x.c.RequestCtx().LastTimeoutErrorResponse()
	if status != sent.StatusCode() && !isTimeoutStatus(status) {
		x.rec.Commit(status)
		return
	}

	x.isStatusLost = true
	x.rec.Commit(fiber.StatusOK)
	slog.WarnContext(x.request.Context(),
		"latchkit: OnTimeout has overwritten the status of a handler that then returned nil, so the request counts as completed",
		"route", x.Route(), "next", "upgrade to fiber v3.7, or have the handler return its failures as errors")
}

// isTimeoutStatus reports whether status is a likely one for an error that OnTimeout returns. The app's
// error handler sets it after the timeout's response was copied, so that copy does not show it.
func isTimeoutStatus(status int) bool {
	return status == fiber.StatusRequestTimeout || status == fiber.StatusTooManyRequests || status >= fiber.StatusInternalServerError
}
