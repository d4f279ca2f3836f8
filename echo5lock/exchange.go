package echo5lock

import (
	"net/http"
	"strings"

	"github.com/labstack/echo/v5"

	"github.com/latchkit/latchkit/internal/admit/web"
)

// exchange implements [web.Exchange].
type exchange struct {
	*middleware
	c           *echo.Context
	next        echo.HandlerFunc
	outer       *http.Request
	outerWriter http.ResponseWriter
	rec         *web.Recorder
	err         error // the handler's

	// response is what echo.UnwrapResponse gives the handler; nil if a middleware hides it. It lies
	// below the Recorder, so a handler can set its status or write to it unseen.
	response *echo.Response
}

// Route takes the method from the route, because on an Any route the client chooses the request's.
func (x *exchange) Route() string {
	path, method := x.c.Path(), x.c.RouteInfo().Method
	switch {
	case path == "":
		return ""
	case method == echo.RouteAny:
		return "ANY " + strings.TrimSuffix(path, "/") // the slash would make it a subtree
	}
	return method + " " + path
}

func (x *exchange) Attach(rec *web.Recorder, r *http.Request) {
	x.rec = rec
	x.c.SetRequest(r)
	x.c.SetResponse(rec.Writer())

	if x.response, _ = echo.UnwrapResponse(x.outerWriter); x.response != nil {
		rec.SetImplicitStatus(&x.response.Status)
	}
}

func (x *exchange) Run() error {
	if x.response == nil {
		x.err = x.next(x.c)
		x.rec.CommitIfWhole()
		return x.err
	}

	sizeBefore, wasCommitted := x.response.Size, x.response.Committed
	x.err = x.next(x.c)
	if x.isRecycled() {
		return x.err
	}

	// Sizes can be compared only if no outer middleware, such as Gzip, changes the body.
	isDirect := x.outerWriter == http.ResponseWriter(x.response)
	wroteUnseen := isDirect && x.response.Size-sizeBefore > x.rec.Forwarded()

	// An earlier response, such as a body limiter's, is the outcome of a handler that adds nothing.
	earlierCounts := x.err == nil && !web.IsTimeoutStatus(x.response.Status)
	committedUnseen := x.response.Committed && !x.rec.HasResponded() && (!wasCommitted || earlierCounts)
	if wroteUnseen || committedUnseen {
		x.rec.MarkIncomplete()
		x.rec.Commit(x.response.Status)
	}

	// The response need not be committed yet, because an outer Gzip sends the status at its end.
	x.rec.CommitIfWhole()
	return x.err
}

func (x *exchange) Accepts(err error) (accepted, ok bool) {
	if x.isSuccess == nil || x.isRecycled() {
		return false, false
	}
	return x.isSuccess(x.c, err), true
}

func (x *exchange) Render(err error) { x.c.Echo().HTTPErrorHandler(x.c, err) }

func (x *exchange) Detach() {
	if x.isRecycled() {
		return
	}
	web.CopyBack(x.outer, x.c.Request())
	x.c.SetRequest(x.outer)
	x.c.SetResponse(x.outerWriter)
}

// Pass implements [web.Passer].
func (x *exchange) Pass(_ http.ResponseWriter, r *http.Request) {
	ctx := r.Context()
	x.c.SetRequest(r)
	defer func() {
		if x.isRecycled() {
			return
		}
		web.CopyBack(x.outer, x.c.Request())
		if x.c.Request() == r && r.Context() == ctx {
			x.c.SetRequest(x.outer)
		}
	}()
	x.err = x.next(x.c)
}

// isRecycled reports whether a timeout middleware has let echo reuse the context.
func (x *exchange) isRecycled() bool {
	return web.HasTimedOutWithin("github.com/labstack/echo", x.outerWriter, x.outer) ||
		web.IsRecycled(x.outer, x.c.Request)
}
