package response

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
)

const (
	unknownLength = -1

	// maxHeldWrite is the size of the largest write that is held back, which takes a copy.
	maxHeldWrite = 64 << 10
)

// Recorder records what a handler writes and passes it on to the client. It records the handler's
// calls, not what the outer writer makes of them: that writer may have timed out or lost its client.
//
// In a [Recording] it delays one thing. A client that has a whole response may send its next request
// at once, so the write that completes a response of known length is held back until
// [Recording.Finish]. It is sent earlier if the handler flushes or does anything else that it must
// precede.
type Recorder struct {
	http.ResponseWriter
	writer  http.ResponseWriter // see Writer
	capture *capture            // nil unless the response may be stored

	implicitStatus *int  // see SetImplicitStatus
	status         int   // the final status; 0 until there is one
	length         int64 // the declared Content-Length, or unknownLength; set with status
	size           int64 // bytes that the handler has written
	forwarded      int64 // bytes that the outer writer has counted for them
	sent           bool  // the handler has flushed or otherwise committed the header
	hijacked       bool

	isHead   bool
	detached bool   // the handler is not told that its client has left
	holding  bool   // the end of the response has to wait for finish
	held     []byte // the write that is waiting, or nil
}

// Status returns the final status. If the handler has written nothing, that is the server's 200.
func (rec *Recorder) Status() int {
	if rec.status == 0 {
		return http.StatusOK
	}
	return rec.status
}

// Size returns the number of body bytes that the handler has written.
func (rec *Recorder) Size() int64 { return rec.size }

// Forwarded returns the sum of the counts that the outer writer has returned.
func (rec *Recorder) Forwarded() int64 { return rec.forwarded }

// HasResponded reports whether the handler has begun a response or hijacked the connection.
func (rec *Recorder) HasResponded() bool { return rec.hijacked || rec.status != 0 }

// SetImplicitStatus says where the framework keeps the status that a first write sends.
func (rec *Recorder) SetImplicitStatus(status *int) { rec.implicitStatus = status }

// Commit records that the framework has been told to send the header with status.
func (rec *Recorder) Commit(status int) {
	rec.Begin(status)
	rec.sent = true
}

// MarkIncomplete records that the response was cut short, or that part of it bypassed rec. It will
// not be stored.
func (rec *Recorder) MarkIncomplete() { rec.capture = nil }

// MarkErrorRendered records that the body was written after the handler's error occurred, so the
// error did not cut it short.
func (rec *Recorder) MarkErrorRendered() {
	if rec.capture != nil {
		rec.capture.errorRendered = true
	}
}

// CommitIfWhole records that the status has been sent, if it is a success that needs no body. The
// client then sees a success even if an error follows. A bare 200 may be a stream that has failed.
func (rec *Recorder) CommitIfWhole() {
	switch rec.status {
	case http.StatusCreated, http.StatusAccepted, http.StatusNoContent, http.StatusSeeOther:
		rec.Commit(rec.status)
	}
}

// forbidsBody reports whether the status allows no body.
func (rec *Recorder) forbidsBody() bool {
	return rec.status == http.StatusNoContent || rec.status == http.StatusNotModified
}

// Begin records the status and the header, without sending them. It ignores informational statuses
// and all but the first final one.
func (rec *Recorder) Begin(status int) {
	isInformational := status < http.StatusOK && status != http.StatusSwitchingProtocols
	if rec.status != 0 || isInformational {
		return
	}

	header := rec.ResponseWriter.Header()
	rec.status, rec.length = status, declaredLength(header)
	if rec.capture != nil {
		rec.capture.begin(header)
	}
}

func (rec *Recorder) beginImplicitly() {
	if rec.implicitStatus != nil && *rec.implicitStatus != 0 {
		rec.Begin(*rec.implicitStatus)
	}
	rec.Begin(http.StatusOK)
}

func declaredLength(header http.Header) int64 {
	if values := header["Content-Length"]; len(values) > 0 {
		if length, err := strconv.ParseInt(values[0], 10, 64); err == nil && length >= 0 {
			return length
		}
	}
	return unknownLength
}

// Header implements [http.ResponseWriter].
func (rec *Recorder) Header() http.Header {
	if rec.forwarded == 0 {
		rec.SendHeld() // a change that comes after a write must not be sent
	}
	return rec.ResponseWriter.Header()
}

// WriteHeader implements [http.ResponseWriter].
func (rec *Recorder) WriteHeader(status int) {
	rec.SendHeld()
	rec.NoteLateStatus(status)
	rec.Begin(status)
	rec.ResponseWriter.WriteHeader(status)
}

// NoteLateStatus records an attempt to set a status. An error status in the middle of a response,
// as from http.Error, cannot be sent any more, but it shows that the handler gave up.
func (rec *Recorder) NoteLateStatus(status int) {
	if rec.status != 0 && status != rec.status && status >= http.StatusBadRequest {
		rec.MarkIncomplete()
	}
}

// Write implements [http.ResponseWriter].
func (rec *Recorder) Write(b []byte) (int, error) {
	rec.beginImplicitly()
	rec.SendHeld() // the handler is writing more than it declared

	rec.size += int64(len(b))
	if rec.capture != nil && !rec.forbidsBody() {
		rec.capture.write(b)
	}

	if rec.shouldHold(len(b), rec.size) {
		rec.held = bytes.Clone(b)
		return len(b), nil
	}

	n, err := rec.forward(b)
	isHandlersFault := errors.Is(err, http.ErrBodyNotAllowed) || errors.Is(err, http.ErrContentLength)
	if rec.detached && !isHandlersFault {
		return len(b), nil
	}
	return min(n, len(b)), err // echo v4's Gzip also counts what it had buffered
}

// shouldHold reports whether to hold back a write of n bytes that brings the body to size.
func (rec *Recorder) shouldHold(n int, size int64) bool {
	return rec.holding && size == rec.length && n > 0 && n <= maxHeldWrite && !rec.forbidsBody()
}

func (rec *Recorder) forward(b []byte) (int, error) {
	n, err := rec.ResponseWriter.Write(b)
	rec.forwarded += int64(n)
	return n, err
}

// WriteString implements [io.StringWriter], without a copy where the outer writer needs none.
func (rec *Recorder) WriteString(s string) (int, error) {
	rec.beginImplicitly()
	if rec.detached || rec.held != nil || rec.shouldHold(len(s), rec.size+int64(len(s))) {
		return rec.Write([]byte(s))
	}

	n, err := io.WriteString(rec.ResponseWriter, s)
	rec.size += int64(len(s))
	rec.forwarded += int64(n)
	return n, err
}

// ReadFrom implements [io.ReaderFrom], so that the server can still use sendfile for a large body.
func (rec *Recorder) ReadFrom(source io.Reader) (int64, error) {
	length := declaredLength(rec.ResponseWriter.Header())
	endsSoon := rec.holding && length != unknownLength && length-rec.size <= maxHeldWrite

	w, ok := rec.ResponseWriter.(io.ReaderFrom)
	if !ok || rec.detached || endsSoon {
		return io.Copy(struct{ io.Writer }{rec}, source)
	}

	rec.SendHeld()
	n, err := w.ReadFrom(source)
	if n > 0 { // like net/http, choose the implicit status only once the source has produced something
		rec.beginImplicitly()
	}
	rec.size, rec.forwarded = rec.size+n, rec.forwarded+n
	return n, err
}

// FlushError flushes the response. [http.ResponseController] prefers it to Flush.
func (rec *Recorder) FlushError() error {
	if !supports[http.Flusher](rec.ResponseWriter) && !supports[interface{ FlushError() error }](rec.ResponseWriter) {
		return http.ErrNotSupported
	}

	rec.beginImplicitly()
	rec.sent = true
	if rec.capture != nil {
		rec.capture.flush()
	}

	rec.SendHeld()
	err := http.NewResponseController(rec.ResponseWriter).Flush()
	if rec.detached && !errors.Is(err, http.ErrNotSupported) {
		return nil
	}
	return err
}

func (rec *Recorder) hijack() (net.Conn, *bufio.ReadWriter, error) {
	rec.finish()

	conn, rw, err := http.NewResponseController(rec.ResponseWriter).Hijack()
	if err == nil {
		rec.hijacked = true
	}
	return conn, rw, err
}

// finish sends what was held back. From then on rec holds nothing back.
func (rec *Recorder) finish() {
	rec.holding = false
	rec.SendHeld()
}

// SendHeld sends the write that was held back, if there is one. An adapter calls it before it passes
// a call to the outer writer itself.
func (rec *Recorder) SendHeld() {
	if held := rec.held; held != nil {
		rec.held = nil
		_, _ = rec.forward(held) // the client may have left
	}
}
