package ginlock

import (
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
}

func (x *exchange) Route() string { return x.outer.Method + " " + x.c.FullPath() }

func (x *exchange) Attach(rec *web.Recorder, r *http.Request) {
	x.writer = newWriter(x.c, rec)
	rec.SetImplicitStatus(&x.writer.status)
	x.c.Request, x.c.Writer = r, &x.writer
}

// Run runs the handlers, and returns the errors that they added to the context.
func (x *exchange) Run() (err error) {
	c, w, rec := x.c, &x.writer, x.writer.rec
	errorsBefore := len(c.Errors)

	c.Next()

	status := w.status
	if !x.isRecycled() {
		// Join the causes, because c.Error would take a nested gin.Error for the whole error.
		for _, e := range c.Errors[min(errorsBefore, len(c.Errors)):] {
			err = errors.Join(err, e.Err)
		}
		if rec.Size() > 0 && w.errorsAtBody >= len(c.Errors) {
			rec.MarkErrorRendered()
		}

		// Engine.HandleContext resets the writer, so its response bypasses the Recorder.
		status = c.Writer.Status()
		if c.Writer.Written() && !w.wasWritten && !rec.HasResponded() {
			rec.MarkIncomplete()
			rec.Commit(status)
		}
	}

	// gin sends a noted status at the end, unless an error middleware responds to err first.
	if err == nil && (w.statusIsSet || status != http.StatusOK) {
		rec.Begin(status)
	}
	return err
}

func (x *exchange) Accepts(error) (accepted, ok bool) {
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
	x.c.Request, x.c.Writer = x.outer, x.writer.ResponseWriter
}

func (x *exchange) isRecycled() bool {
	return web.IsRecycled(x.outer, func() *http.Request { return x.c.Request })
}
