package ginlock

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/internal/admit/web"
)

// writer is the gin.ResponseWriter that handlers get. It sends the body through the Recorder, and
// keeps its own status, because the outer writer may report that of a timeout middleware.
//
// As in gin, WriteHeader only notes the status, and the outer writer sends it with the first byte.
// That lets an outer middleware hold both back, for example to add an ETag.
type writer struct {
	gin.ResponseWriter
	ctx context.Context // the handlers'
	c   *gin.Context
	rec *web.Recorder

	status           int
	statusIsSet      bool  // by a handler
	wasWritten       bool  // before the handlers ran
	errorsAtResponse int32 // len(c.Errors) when the status was last set or the body began
}

func newWriter(ctx context.Context, c *gin.Context, rec *web.Recorder) writer {
	w := writer{ResponseWriter: c.Writer, ctx: ctx, c: c, rec: rec, status: c.Writer.Status(), wasWritten: c.Writer.Written()}

	// A timeout may have responded during the wait for the lock. Its status is not the handler's.
	if w.wasWritten {
		w.status = http.StatusOK
	}
	return w
}

// isBypassed reports whether the outer writer has a response that did not come through w, such as a
// body limiter's or that of a route that Engine.HandleContext has run. A timeout's does not count.
func (w *writer) isBypassed() bool {
	isSilent := !w.statusIsSet && !w.rec.HasResponded()
	return isSilent && w.ResponseWriter.Written() && !w.mayHaveTimedOut()
}

// mayHaveTimedOut reports whether the outer writer's response may be a timeout's. Some timeouts end
// the context and send any status, even 200. Others leave the context alive.
func (w *writer) mayHaveTimedOut() bool {
	return w.ctx.Err() != nil || web.IsTimeoutStatus(w.ResponseWriter.Status())
}

func (w *writer) Status() int {
	if w.isBypassed() {
		return w.ResponseWriter.Status()
	}
	return w.status
}

func (w *writer) Written() bool { return w.wasWritten || w.rec.HasResponded() || w.isBypassed() }

func (w *writer) Size() int {
	if w.wasWritten || !w.rec.HasResponded() {
		return w.ResponseWriter.Size()
	}
	return int(w.rec.Size())
}

func (w *writer) Header() http.Header { return w.rec.Header() }

func (w *writer) WriteHeader(status int) {
	w.rec.SendHeld()
	w.rec.NoteLateStatus(status)
	if status > 0 && !w.rec.HasResponded() {
		w.status, w.statusIsSet, w.errorsAtResponse = status, true, int32(len(w.c.Errors))
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *writer) WriteHeaderNow() {
	w.rec.SendHeld()

	// If the outer writer has already responded, this may be a timeout middleware that aborts the
	// shared context. The handler can then still set its own status.
	if !w.ResponseWriter.Written() {
		w.rec.Commit(w.status)
	}
	w.ResponseWriter.WriteHeaderNow()
}

func (w *writer) Write(b []byte) (int, error) {
	w.beginBody()
	return w.rec.Write(b)
}

func (w *writer) WriteString(s string) (int, error) {
	w.beginBody()
	return io.WriteString(w.rec, s)
}

func (w *writer) beginBody() {
	if w.rec.Size() == 0 {
		w.errorsAtResponse = int32(len(w.c.Errors))
	}
}

func (w *writer) Flush() { _ = w.rec.FlushError() }

func (w *writer) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return w.rec.Writer().(http.Hijacker).Hijack()
}

func (w *writer) CloseNotify() <-chan bool { return w.rec.CloseNotify() }

// Unwrap is for [http.ResponseController].
func (w *writer) Unwrap() http.ResponseWriter { return w.rec.Writer() }
