package response

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// fullWriter is a writer with all optional interfaces.
type fullWriter struct{ *httptest.ResponseRecorder }

func (fullWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) { return nil, nil, nil }
func (fullWriter) Push(string, *http.PushOptions) error         { return nil }

func (e fullWriter) ReadFrom(r io.Reader) (int64, error) {
	e.Header().Set("Read-From", "yes")
	return io.Copy(e.ResponseRecorder, r)
}

// read returns what came by ReadFrom.
func (e fullWriter) read() string {
	if e.Header().Get("Read-From") == "" {
		return ""
	}
	return e.Body.String()
}

func TestWatch_OptionalInterfaces(t *testing.T) {
	all := fullWriter{httptest.NewRecorder()}
	plain := struct{ http.ResponseWriter }{all}
	for _, c := range []struct {
		w                http.ResponseWriter
		flushes, hijacks bool
	}{
		{plain, false, false},
		{all, true, true},
		{struct {
			http.ResponseWriter
			http.Flusher
		}{plain, all}, true, false},
		{struct {
			http.ResponseWriter
			http.Hijacker
		}{plain, all}, false, true},
	} {
		watched := Watch(c.w).Writer()
		_, flushes := watched.(http.Flusher)
		_, hijacks := watched.(http.Hijacker)
		if flushes != c.flushes || hijacks != c.hijacks {
			t.Errorf("%T: flushes %v, hijacks %v; want %v and %v", c.w, flushes, hijacks, c.flushes, c.hijacks)
		}
	}
	watched := Watch(all).Writer()
	if n, err := watched.(io.ReaderFrom).ReadFrom(strings.NewReader("abc")); n != 3 || err != nil || all.read() != "abc" {
		t.Errorf("ReadFrom returned %d, %v; want 3 bytes, copied by ReadFrom of the inner writer", n, err)
	}
	if err := watched.(http.Pusher).Push("/x", nil); err != nil {
		t.Errorf("Push: %v", err)
	}
	watched = Watch(plain).Writer()
	if n, err := watched.(io.ReaderFrom).ReadFrom(strings.NewReader("abc")); n != 3 || err != nil {
		t.Errorf("ReadFrom returned %d, %v; want 3 and no error", n, err)
	}
	if err := watched.(http.Pusher).Push("/x", nil); !errors.Is(err, http.ErrNotSupported) {
		t.Errorf("Push returned %v, want ErrNotSupported", err)
	}
}

func TestRecorder(t *testing.T) {
	for _, c := range []struct {
		name      string
		act       func(w http.ResponseWriter)
		status    int
		responded bool
	}{
		{"nothing", func(http.ResponseWriter) {}, 200, false},
		{"write", func(w http.ResponseWriter) { _, _ = w.Write(nil) }, 200, true},
		{"write string", func(w http.ResponseWriter) { _, _ = io.WriteString(w, "") }, 200, true},
		{"flush", func(w http.ResponseWriter) { w.(http.Flusher).Flush() }, 200, true},
		{"status", func(w http.ResponseWriter) { w.WriteHeader(404); _, _ = w.Write(nil) }, 404, true},
		{"early hints first", func(w http.ResponseWriter) { w.WriteHeader(103); w.WriteHeader(500) }, 500, true},
		{"twice", func(w http.ResponseWriter) { w.WriteHeader(500); w.WriteHeader(200) }, 500, true},
		{"switching protocols", func(w http.ResponseWriter) { w.WriteHeader(101) }, 101, true},
	} {
		o := Watch(struct {
			http.ResponseWriter
			http.Flusher
		}{httptest.NewRecorder(), httptest.NewRecorder()})
		c.act(o.Writer())
		if o.Status() != c.status || o.HasResponded() != c.responded {
			t.Errorf("%s: status %d, responded %v; want %d, %v", c.name, o.Status(), o.HasResponded(), c.status, c.responded)
		}
	}
}

// A hijack further down, which http.ResponseController finds, must not go unnoticed.
func TestWatch_WrappedHijacker(t *testing.T) {
	o := Watch(unwrappingWriter{fullWriter{httptest.NewRecorder()}})
	w := o.Writer()
	if _, _, err := http.NewResponseController(w).Hijack(); err != nil || !o.hijacked {
		t.Errorf("Hijack returned %v, and hijacked is %v; want nil and true", err, o.hijacked)
	}
	o = Watch(struct{ http.ResponseWriter }{httptest.NewRecorder()})
	if _, _, err := http.NewResponseController(o.Writer()).Hijack(); !errors.Is(err, http.ErrNotSupported) || o.hijacked {
		t.Errorf("without a Hijacker: Hijack returned %v, and hijacked is %v; want ErrNotSupported and false", err, o.hijacked)
	}
}

type unwrappingWriter struct{ inner http.ResponseWriter }

func (u unwrappingWriter) Header() http.Header         { return u.inner.Header() }
func (u unwrappingWriter) Write(b []byte) (int, error) { return u.inner.Write(b) }
func (u unwrappingWriter) WriteHeader(s int)           { u.inner.WriteHeader(s) }
func (u unwrappingWriter) Unwrap() http.ResponseWriter { return u.inner }
