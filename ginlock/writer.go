package ginlock

import (
	"bufio"
	"io"
	"net"
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/internal/admit/web"
)

// writer is gin's own with what is sent passing through watched, on its way there. Gin notes a status until then, and sends it with
// the first byte by itself: a middleware's writer may hold both back, to add an ETag.
type writer struct {
	gin.ResponseWriter
	outcome *web.Recorder
	watched http.ResponseWriter // the outcome's
}

func (w *writer) WriteHeaderNow() {
	w.outcome.Begin(w.Status())
	w.ResponseWriter.WriteHeaderNow()
}

func (w *writer) Write(b []byte) (int, error) {
	w.outcome.Begin(w.Status())
	return w.watched.Write(b)
}

func (w *writer) WriteString(s string) (int, error) {
	w.outcome.Begin(w.Status())
	return io.WriteString(w.watched, s)
}

func (w *writer) Flush() {
	w.outcome.Begin(w.Status())
	w.watched.(http.Flusher).Flush()
}

func (w *writer) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return w.watched.(http.Hijacker).Hijack()
}

// CloseNotify is among what a gin.ResponseWriter must have.
func (w *writer) CloseNotify() <-chan bool {
	//nolint:staticcheck // gin asks for it
	return w.watched.(http.CloseNotifier).CloseNotify()
}

// Unwrap is for http.ResponseController.
func (w *writer) Unwrap() http.ResponseWriter { return w.watched }
