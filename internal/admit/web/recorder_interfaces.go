package web

import (
	"bufio"
	"net"
	"net/http"
)

// Handlers find out by type assertion what a writer can do. A watched writer can flush and be hijacked exactly where
// the one within can, since handlers and websocket libraries choose another way without. What is left they can have in
// any case: a push may be refused by its contract, ReadFrom falls back to copying, and a channel may never tell.

// Watch returns a Recorder on its way to w.
func Watch(w http.ResponseWriter) *Recorder {
	_, flushes := w.(http.Flusher)
	hijacks := can[http.Hijacker](w)
	var o *Recorder
	switch {
	case flushes && hijacks:
		p := new(flushesAndHijacks)
		o, p.writer = &p.Recorder, p
	case flushes:
		p := new(flusher)
		o, p.writer = &p.Recorder, p
	case hijacks:
		p := new(hijacker)
		o, p.writer = &p.Recorder, p
	default:
		o = new(Recorder)
		o.writer = o
	}
	o.ResponseWriter = w
	return o
}

// can tells whether w has a power, or a writer that it wraps: http.ResponseController would find it there, past the Recorder.
func can[Power any](w http.ResponseWriter) bool {
	_, ok := find[Power](w)
	return ok
}

func find[Power any](w http.ResponseWriter) (power Power, ok bool) {
	for {
		if power, ok = w.(Power); ok {
			return power, true
		}
		wrapper, wraps := w.(interface{ Unwrap() http.ResponseWriter })
		if !wraps {
			return power, false
		}
		w = wrapper.Unwrap()
	}
}

// Writer is the one to hand on. It keeps the powers of the one within.
func (o *Recorder) Writer() http.ResponseWriter { return o.writer }

type flusher struct{ Recorder }

func (p *flusher) Flush() { _ = p.FlushError() }

type hijacker struct{ Recorder }

func (p *hijacker) Hijack() (net.Conn, *bufio.ReadWriter, error) { return p.hijack() }

type flushesAndHijacks struct{ flusher }

func (p *flushesAndHijacks) Hijack() (net.Conn, *bufio.ReadWriter, error) { return p.hijack() }

// Push says http.ErrNotSupported where the writer within cannot.
func (o *Recorder) Push(target string, opts *http.PushOptions) error {
	if p, ok := o.ResponseWriter.(http.Pusher); ok {
		return p.Push(target, opts)
	}
	return http.ErrNotSupported
}

// CloseNotify is http.CloseNotifier's: deprecated, and in use all the same, by gin's Stream for one.
func (o *Recorder) CloseNotify() <-chan bool {
	if n, ok := o.ResponseWriter.(interface{ CloseNotify() <-chan bool }); ok && !o.detached {
		return n.CloseNotify()
	}
	return make(chan bool)
}

// Unwrap is for http.ResponseController, which finds deadlines and full duplex through it.
func (o *Recorder) Unwrap() http.ResponseWriter { return o.ResponseWriter }
