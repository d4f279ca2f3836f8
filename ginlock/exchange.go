package ginlock

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/internal/admit/web"
)

// exchange implements [web.Exchange].
type exchange struct {
	*middleware
	c      *gin.Context
	outer  *http.Request
	writer writer

	hasRoute    bool // false under NoRoute and NoMethod
	isUnhandled bool // no handler ran, or gin is about to send its own 404 or 405
	wasBypassed bool // a response was sent without passing the Recorder
}

// Route takes each path under NoRoute for a route of its own.
func (x *exchange) Route() string {
	return x.outer.Method + " " + cmp.Or(x.c.FullPath(), x.outer.URL.Path)
}

func (x *exchange) Attach(rec *web.Recorder, r *http.Request) {
	if !x.hasRoute {
		r = r.WithContext(context.WithValue(r.Context(), noRouteKey{x.middleware}, x))
	}
	x.writer = newWriter(r.Context(), x.c, rec)
	rec.SetImplicitStatus(&x.writer.status)
	x.c.Request, x.c.Writer = r, &x.writer
}

// Run runs the handlers, and returns the errors that they added to the context.
func (x *exchange) Run() (err error) {
	c, w, rec := x.c, &x.writer, x.writer.rec
	errorsBefore := len(c.Errors)
	x.isUnhandled = c.IsAborted()

	c.Next()

	status := w.status
	if !x.isRecycled() {
		// Join the causes, because c.Error would take a nested gin.Error for the whole error.
		for _, e := range c.Errors[min(errorsBefore, len(c.Errors)):] {
			err = errors.Join(err, e.Err)
		}

		if w.isBypassed() {
			w.status = w.ResponseWriter.Status()
		}

		// Engine.HandleContext resets the writer, so its response bypasses the Recorder.
		status = c.Writer.Status()
		if x.wasBypassed = c.Writer.Written() && !w.wasWritten && !rec.HasResponded(); x.wasBypassed {
			rec.MarkIncomplete()
			rec.Commit(status)
		}

		if err != nil {
			x.recordResponseDespiteError()
		}
	}

	if !x.hasRoute && !w.statusIsSet && !rec.HasResponded() {
		x.isUnhandled = true
	}

	// gin sends a noted status at the end, unless an error middleware responds to err first.
	if err == nil && (w.statusIsSet || status != http.StatusOK) {
		rec.Begin(status)
	}
	return err
}

// recordResponseDespiteError records a response that the handlers' errors do not undo: one that came
// after them, because they were then noted only for the log, or a success that needs no body. The
// latter may be a default that a middleware has noted, so it does not outlast an error with Abort.
func (x *exchange) recordResponseDespiteError() {
	w, rec := &x.writer, x.writer.rec
	followsErrors := int(w.errorsAtResponse) >= len(x.c.Errors)
	needsNoBody := w.statusIsSet && (w.status == http.StatusNoContent || w.status == http.StatusSeeOther)
	isSuccess := w.statusIsSet && w.status/100 == 2

	if (needsNoBody && (followsErrors || !x.c.IsAborted())) || (isSuccess && followsErrors) {
		rec.Commit(w.status)
	}
	if followsErrors && (isSuccess || rec.Size() > 0) {
		rec.MarkErrorRendered()
	}
}

func (x *exchange) Accepts(error) (accepted, ok bool) {
	if x.isUnhandled {
		return false, true
	}
	if x.isSuccess == nil || x.isRecycled() {
		return false, false
	}
	return x.isSuccess(x.c), true
}

// Render does nothing, because in gin an outer middleware renders errors.
func (x *exchange) Render(error) {}

func (x *exchange) Detach() {
	if x.isRecycled() {
		return
	}
	web.CopyBack(x.outer, x.c.Request)
	x.c.Request = x.outer

	// After Engine.HandleContext gin's own writer stays in place, for an outer lock to find.
	if !x.wasBypassed || x.c.Writer == gin.ResponseWriter(&x.writer) {
		x.c.Writer = x.writer.ResponseWriter
	}
}

// Pass implements [web.Passer].
func (x *exchange) Pass(_ http.ResponseWriter, r *http.Request) {
	ctx := r.Context()
	x.c.Request = r
	defer func() {
		if x.isRecycled() {
			return
		}
		web.CopyBack(x.outer, x.c.Request)
		if x.c.Request == r && r.Context() == ctx {
			x.c.Request = x.outer
		}
	}()
	x.c.Next()
}

func (x *exchange) isRecycled() bool {
	return web.IsRecycled(x.outer, func() *http.Request { return x.c.Request })
}
