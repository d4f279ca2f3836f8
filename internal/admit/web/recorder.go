package web

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync/atomic"
)

// Recorder is the answer of a handler as it is written, on its way to the client. Nothing of it is changed or held back.
type Recorder struct {
	http.ResponseWriter
	writer   http.ResponseWriter // see Writer
	status   int                 // the final one; 0 while there is none
	hijacked bool
	refused  atomic.Bool // by a lock further in: no success, unless an error handler has answered with one
	detached bool        // the handler does not hear that its client has gone
	outer    *Recorder   // that of the lock around this one; nil: there is none
	kept     *kept       // for those who ask again; nil when nobody is to have it
}

func (s *Settings) watch(w http.ResponseWriter, r *http.Request) *Recorder {
	o := Watch(w)
	o.outer, _ = r.Context().Value(recorderKey{}).(*Recorder)
	o.detached = s.Detached || s.Replay > 0
	if s.Replay > 0 {
		o.kept = &kept{before: w.Header().Clone(), room: s.MaxReplay, head: r.Method == http.MethodHead}
	}
	return o
}

// Status is the status of the answer: 200 when the handler has written nothing, for that is what the server then says.
func (o *Recorder) Status() int {
	if o.status == 0 {
		return http.StatusOK
	}
	return o.status
}

// Answered tells whether an answer was begun.
func (o *Recorder) Answered() bool { return o.hijacked || o.status != 0 }

// refuse tells the locks under which ctx runs that one within them refuses the request.
func refuse(ctx context.Context) {
	o, _ := ctx.Value(recorderKey{}).(*Recorder)
	for ; o != nil; o = o.outer {
		o.refused.Store(true)
	}
}

// recorderKey is where a request's context has the Recorder of the innermost lock. The writer would not do, for others may wrap it.
type recorderKey struct{}

// Unfinished says that somebody further out writes the body of an answer that has none yet: so it cannot be kept.
func (o *Recorder) Unfinished() {
	if o.kept != nil && len(o.kept.body) == 0 {
		o.kept = nil
	}
}

// answer is what is kept of a success; nil: it cannot be given again.
func (o *Recorder) answer() []byte {
	if o.kept == nil {
		return nil
	}
	o.Begin(http.StatusOK)
	return o.kept.bytes()
}

// Begin notes the status and the headers, when they are sent. An informational status is followed by another.
func (o *Recorder) Begin(status int) {
	if o.status != 0 || status < http.StatusOK && status != http.StatusSwitchingProtocols {
		return
	}
	o.status = status
	if o.kept != nil {
		o.kept.begin(status, o.Header())
	}
}

// WriteHeader sends a status.
func (o *Recorder) WriteHeader(status int) {
	o.Begin(status)
	o.ResponseWriter.WriteHeader(status)
}

func (o *Recorder) Write(b []byte) (int, error) {
	o.Begin(http.StatusOK)
	n, err := o.ResponseWriter.Write(b)
	return o.wrote(b, n, err)
}

// wrote notes what a handler has written. A detached one hears of its own mistakes only, not of the client's end.
func (o *Recorder) wrote(b []byte, n int, err error) (int, error) {
	n = min(n, len(b)) // echo v4's Gzip counts what it has held back, too
	if o.detached && err != nil && !errors.Is(err, http.ErrBodyNotAllowed) && !errors.Is(err, http.ErrContentLength) {
		n, err = len(b), nil
	}
	if o.kept != nil {
		o.kept.write(b[:n])
	}
	return n, err
}

// WriteString saves a copy where the writer within does.
func (o *Recorder) WriteString(s string) (int, error) {
	if o.detached {
		return o.Write([]byte(s))
	}
	o.Begin(http.StatusOK)
	return io.WriteString(o.ResponseWriter, s)
}

// ReadFrom lets the server send a file by the kernel's means, where the writer within does.
func (o *Recorder) ReadFrom(source io.Reader) (int64, error) {
	if w, ok := o.ResponseWriter.(io.ReaderFrom); ok && !o.detached {
		o.Begin(http.StatusOK)
		return w.ReadFrom(source)
	}
	return io.Copy(struct{ io.Writer }{o}, source)
}

// FlushError is what http.ResponseController looks for first: it finds a power also in what w wraps.
func (o *Recorder) FlushError() error {
	if !can[http.Flusher](o.ResponseWriter) && !can[interface{ FlushError() error }](o.ResponseWriter) {
		return http.ErrNotSupported
	}
	o.Begin(http.StatusOK)
	if o.kept != nil {
		o.kept.settleType()
	}
	err := http.NewResponseController(o.ResponseWriter).Flush()
	if o.detached && !errors.Is(err, http.ErrNotSupported) {
		return nil
	}
	return err
}

func (o *Recorder) hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, rw, err := http.NewResponseController(o.ResponseWriter).Hijack()
	if err == nil {
		o.hijacked = true
	}
	return conn, rw, err
}
