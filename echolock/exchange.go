package echolock

import (
	"net/http"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/internal/admit/web"
)

// exchange implements [web.Exchange].
type exchange struct {
	*middleware
	c           echo.Context
	next        echo.HandlerFunc
	outer       *http.Request
	response    *echo.Response
	outerWriter http.ResponseWriter
	rec         *web.Recorder
	err         error // the handler's
}

func (x *exchange) Route() string {
	if x.c.Path() == "" {
		return ""
	}
	return x.outer.Method + " " + x.c.Path()
}

func (x *exchange) Attach(rec *web.Recorder, r *http.Request) {
	x.rec = rec
	x.c.SetRequest(r)
	x.response.Writer = rec.Writer()

	// If a body limiter has responded, echo passes on the handler's body but not its status.
	if x.response.Committed && !web.IsTimeoutStatus(x.response.Status) {
		rec.SetImplicitStatus(&x.response.Status)
	}
}

func (x *exchange) Run() error {
	x.err = x.next(x.c)

	if x.isRecycled() || !x.response.Committed {
		return x.err
	}

	if x.err == nil && !x.rec.HasResponded() && !web.IsTimeoutStatus(x.response.Status) {
		x.rec.MarkIncomplete() // an outer middleware has responded, such as a body limiter
		x.rec.Begin(x.response.Status)
	}

	// c.JSON sets the status even after the response has begun, though it is no longer sent.
	x.rec.NoteLateStatus(x.response.Status)
	x.rec.CommitIfWhole()
	return x.err
}

func (x *exchange) Accepts(err error) (accepted, ok bool) {
	if x.isSuccess == nil || x.isRecycled() {
		return false, false
	}
	return x.isSuccess(x.c, err), true
}

func (x *exchange) Render(err error) { x.c.Error(err) }

func (x *exchange) Detach() {
	if x.isRecycled() {
		return
	}
	web.CopyBack(x.outer, x.c.Request())
	x.c.SetRequest(x.outer)
	x.response.Writer = x.outerWriter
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
	return web.HasTimedOutWithin(echoPath, x.outerWriter, x.outer) ||
		web.IsRecycled(x.outer, x.c.Request)
}
