package response

import (
	"bufio"
	"net"
	"net/http"
)

// Handlers find a writer's optional interfaces by type assertion. A recording writer is a Flusher or
// a Hijacker exactly when the outer writer is, because handlers and websocket libraries take another
// path without them. It always has the other interfaces: Push may refuse, ReadFrom falls back to
// copying, and CloseNotify may never fire.

// Watch returns a Recorder that writes to w.
func Watch(w http.ResponseWriter) *Recorder {
	_, flushes := w.(http.Flusher)
	hijacks := supports[http.Hijacker](w)

	var rec *Recorder
	switch {
	case flushes && hijacks:
		p := new(flushHijacker)
		rec, p.writer = &p.Recorder, p
	case flushes:
		p := new(flusher)
		rec, p.writer = &p.Recorder, p
	case hijacks:
		p := new(hijacker)
		rec, p.writer = &p.Recorder, p
	default:
		rec = new(Recorder)
		rec.writer = rec
	}

	rec.ResponseWriter = w
	return rec
}

// supports reports whether w or a writer that it wraps implements I. [http.ResponseController] would
// find it there and bypass the Recorder.
func supports[I any](w http.ResponseWriter) bool {
	for ; w != nil; w = Unwrap(w) {
		if _, ok := w.(I); ok {
			return true
		}
	}
	return false
}

// Unwrap returns the writer that w wraps, or nil.
func Unwrap(w http.ResponseWriter) http.ResponseWriter {
	if wrapper, ok := w.(interface{ Unwrap() http.ResponseWriter }); ok {
		return wrapper.Unwrap()
	}
	return nil
}

// Writer returns the writer for the handler, which has the outer writer's optional interfaces.
func (rec *Recorder) Writer() http.ResponseWriter { return rec.writer }

type flusher struct{ Recorder }

func (p *flusher) Flush() { _ = p.FlushError() }

type hijacker struct{ Recorder }

func (p *hijacker) Hijack() (net.Conn, *bufio.ReadWriter, error) { return p.hijack() }

type flushHijacker struct{ flusher }

func (p *flushHijacker) Hijack() (net.Conn, *bufio.ReadWriter, error) { return p.hijack() }

// Push implements [http.Pusher]. It returns http.ErrNotSupported if the outer writer cannot push.
func (rec *Recorder) Push(target string, opts *http.PushOptions) error {
	if p, ok := rec.ResponseWriter.(http.Pusher); ok {
		return p.Push(target, opts)
	}
	return http.ErrNotSupported
}

// CloseNotify implements the deprecated http.CloseNotifier, which gin's Stream still uses.
func (rec *Recorder) CloseNotify() <-chan bool {
	if n, ok := rec.ResponseWriter.(interface{ CloseNotify() <-chan bool }); ok && !rec.detached {
		return n.CloseNotify()
	}
	return make(chan bool)
}

// Unwrap lets [http.ResponseController] reach the connection's deadlines and full duplex.
func (rec *Recorder) Unwrap() http.ResponseWriter { return rec.ResponseWriter }
