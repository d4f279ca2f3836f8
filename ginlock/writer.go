package ginlock

import (
	"bufio"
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
	c   *gin.Context
	rec *web.Recorder

	status       int
	statusIsSet  bool // by a handler
	wasWritten   bool // before the handlers ran
	errorsAtBody int  // len(c.Errors) when the body began
}

func newWriter(c *gin.Context, rec *web.Recorder) writer {
	w := writer{ResponseWriter: c.Writer, c: c, rec: rec, status: c.Writer.Status(), wasWritten: c.Writer.Written()}

	// A timeout may have responded during the wait for the lock. Its status is not the handler's.
	if w.wasWritten {
		w.status = http.StatusOK
	}
	return w
}

func (w *writer) Status() int { return w.status }

func (w *writer) Written() bool { return w.wasWritten || w.rec.HasResponded() }

func (w *writer) Size() int {
	if w.wasWritten || !w.rec.HasResponded() {
		return w.ResponseWriter.Size()
	}
	return int(w.rec.Size())
}

func (w *writer) WriteHeader(status int) {
	w.rec.NoteLateStatus(status)
	if status > 0 && !w.rec.HasResponded() {
		w.status, w.statusIsSet = status, true
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *writer) WriteHeaderNow() {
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
		w.errorsAtBody = len(w.c.Errors)
	}
}

func (w *writer) Flush() { _ = w.rec.FlushError() }

func (w *writer) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return w.rec.Writer().(http.Hijacker).Hijack()
}

func (w *writer) CloseNotify() <-chan bool { return w.rec.CloseNotify() }

// Unwrap is for [http.ResponseController].
func (w *writer) Unwrap() http.ResponseWriter { return w.rec.Writer() }
