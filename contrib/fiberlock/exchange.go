package fiberlock

import (
	"errors"
	"io"
	"log/slog"
	"net/http"

	"github.com/gofiber/fiber/v3"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web"
)

// exchange implements [web.Exchange]. fiber keeps a response in memory until all handlers have
// returned, so the Recorder gets it afterwards, in one piece.
//
// The *http.Request and the Recorder's writer are only stand-ins, so read a header with x.c.Get and set
// one with x.c.Set.
type exchange struct {
	*middleware
	c       fiber.Ctx
	request request
	writer  headerSource
	rec     *web.Recorder

	err          error // the handler's, unless it was rendered
	stillRunning bool  // the handler is using c in another goroutine
	isMarked     bool  // see markResponse
	isStatusLost bool  // see recordShared
	isDropped    bool  // see hasDropped
}

func newExchange(m *middleware, c fiber.Ctx, target target) *exchange {
	x := &exchange{middleware: m, c: c}
	x.request.init(c, target, m.MaxBody)

	switch {
	case m.Replay > 0:
		x.request.addReplayDetails()

		// fasthttp reports a default Content-Type, which has to be stored like the handler's own.
		x.writer.header = headerOf(c.Response())
		x.writer.header.Del(fiber.HeaderContentType)
	case m.HasCooldown():
		x.request.URL.Path = target.canonicalPath(c, x.request.URL.Path)
	}
	return x
}

func (x *exchange) Route() string { return x.request.Method + " " + x.request.target.pattern }

func (x *exchange) Key() (string, error) {
	key, err := x.request.call(x.key)
	needsBody := x.Replay > 0 && x.Fingerprint == web.DefaultFingerprint
	if err == nil && key != "" && needsBody {
		err = x.request.loadWholeBody()
	}
	return key, err
}

func (x *exchange) FingerprintValue() (string, error) {
	value, err := x.request.call(x.fingerprint)
	if errors.Is(err, admit.ErrNoKey) { // the default fingerprint takes its place
		if err := x.request.loadWholeBody(); err != nil {
			return "", err
		}
	}
	return value, err
}

// DiscardBody drops the rest of a streamed body before a replay. fasthttp has read any other body,
// and has already sent "100 Continue" to a client that waits for it.
func (x *exchange) DiscardBody() {
	// An outer timeout gives the connection back to fasthttp when it fires, and cannot end this read.
	if _, mayTimeOut := x.request.Context().Deadline(); mayTimeOut {
		return
	}

	if request := x.c.Request(); request.IsBodyStream() {
		_, _ = io.Copy(io.Discard, request.BodyStream()) // the response is worth sending anyway
	}
}

func (x *exchange) Attach(rec *web.Recorder, r *http.Request) {
	x.rec = rec
	x.request.restoreStream()
	if timeoutSharesResponse && (x.Replay > 0 || x.HasCooldown()) {
		x.markResponse()
	}
	if r != x.request.Request {
		setContext(r.Context(), x.c)
	}
}

func (x *exchange) Run() error {
	x.err = x.c.Next()

	if x.hasInnerTimeoutFired() {
		x.stillRunning = true
		slog.ErrorContext(x.request.Context(),
			"latchkit: a handler has timed out inside the lock and is still running, so its key stays locked for one more TTL",
			"route", x.Route(), "next", "wrap the lock instead of the handler: timeout.New(lock, config), handler")
		return web.ErrStillRunning
	}

	// After an error the app's error handler replaces whatever the handler has written.
	switch {
	case x.err != nil:
	case x.isResponseShared():
		x.recordShared()
	default:
		x.record()
	}
	return x.err
}

// record passes the handler's response to the Recorder.
func (x *exchange) record() {
	response := x.c.Response()
	if x.c.RequestCtx().Hijacked() {
		x.rec.Begin(http.StatusSwitchingProtocols)
		x.rec.MarkIncomplete()
		return
	}

	if x.hasDropped() {
		x.isDropped = true
		x.rec.MarkIncomplete()
	}
	if x.Replay > 0 {
		x.writer.header = headerOf(response)
	}

	switch {
	case response.IsBodyStream():
		x.rec.MarkIncomplete()
		x.rec.Commit(response.StatusCode())
	case hasBody(response):
		x.rec.Begin(response.StatusCode())
		_, _ = x.rec.Write(response.Body()) // headerSource discards it
	case hasStatus(response):
		x.rec.Begin(response.StatusCode())
	}
}

func (x *exchange) Accepts(err error) (accepted, ok bool) {
	switch {
	case x.isDropped && !x.rec.HasResponded():
		return false, true // the implicit 200 is never sent
	case x.isSuccess == nil, x.isStatusLost:
		return false, false
	case x.c.RequestCtx().Hijacked():
		return false, true // a connection is not a response
	default:
		return x.isSuccess(x.c, err), true
	}
}

// Render calls the app's error handler as fiber would. It clears the error, so that fiber does not
// render it again.
func (x *exchange) Render(err error) {
	if x.c.App().ErrorHandler(x.c, err) != nil {
		_ = x.c.SendStatus(fiber.StatusInternalServerError) // always nil
		x.rec.MarkIncomplete()
	}
	if x.hasTimedOut() { // newer versions of fiber render nothing then
		x.rec.MarkIncomplete()
	}
	x.err = nil
	x.record()
}

func (x *exchange) Detach() {
	if !x.isShared() {
		x.c.SetContext(x.request.Context())
	}
}

// isShared reports whether another goroutine may be using c: the handler of an inner timeout, or the
// middlewares outside an outer one.
func (x *exchange) isShared() bool { return x.stillRunning || x.hasRequestEnded() }

// Pass implements [web.Passer].
func (x *exchange) Pass(_ http.ResponseWriter, r *http.Request) {
	x.request.restoreStream()
	setContext(r.Context(), x.c)
	defer func() {
		if !x.isShared() && x.c.Context() == r.Context() {
			x.c.SetContext(x.request.Context())
		}
	}()

	x.err = x.c.Next()
	x.stillRunning = x.hasInnerTimeoutFired()
}
