package stacks_test

import (
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"
)

// TestUncontended sends a request whose key is free, with the lock and without it. The client and the
// outermost middleware must see the same status, headers, writes and flushes.
func TestUncontended(t *testing.T) {
	for _, f := range frameworks {
		for _, st := range f.stacks {
			t.Run(f.name+"/"+st.name, func(t *testing.T) {
				t.Parallel()
				s := newService(t, f)
				s.url = st.start(t, s)

				all := slices.Concat(styles, f.ownStyles)
				if f.name != fiberFramework.name {
					all = append(all, writerStyles...)
				}
				for _, style := range all {
					if slices.Contains(f.lacks, style.name) {
						continue
					}

					want := observe(t, s, unlocked, style)
					for _, m := range []mode{cooldown, replay} {
						if got := observe(t, s, m, style); got != want {
							t.Errorf("%s under %s:\n%s\nwithout the lock:\n%s", style.name, m, got, want)
						}
					}
				}
			})
		}
	}
}

// writerStyles are the ways to end a response of known length, which the lock may hold back.
var writerStyles = []style{
	{name: "one write", respond: func(_ *service, w http.ResponseWriter, _ *http.Request) { writeWhole(w, "success") }},
	{name: "one large write", respond: func(_ *service, w http.ResponseWriter, _ *http.Request) {
		writeWhole(w, strings.Repeat(largeBody, 5))
	}},
	{name: "a reused buffer", respond: func(_ *service, w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", "8")
		buffer := []byte("paid")
		_, _ = w.Write(buffer)
		_, _ = w.Write(buffer)
		clear(buffer)
	}},
	{name: "a copy", respond: func(_ *service, w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", strconv.Itoa(len(largeBody)))
		_, _ = io.CopyN(w, strings.NewReader(largeBody), int64(len(largeBody)))
	}},
	{name: "a header too late", respond: func(_ *service, w http.ResponseWriter, _ *http.Request) {
		writeWhole(w, "success")
		w.Header().Set("X-Late", "true")
	}},
	{name: "a status too late", respond: func(_ *service, w http.ResponseWriter, _ *http.Request) {
		writeWhole(w, "success")
		w.WriteHeader(http.StatusInternalServerError)
	}},
	{name: "a body, a flush, and work", respond: func(s *service, w http.ResponseWriter, r *http.Request) {
		writeWhole(w, "success")
		flushAndWork(s, w, r)
	}},
	{name: "204, a flush, and work", respond: func(s *service, w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusNoContent)
		flushAndWork(s, w, r)
	}},
}

func writeWhole(w http.ResponseWriter, body string) {
	w.Header().Set("Content-Length", strconv.Itoa(len(body)))
	_, _ = w.Write([]byte(body))
}

func flushAndWork(s *service, w http.ResponseWriter, r *http.Request) {
	if canFlush(w) {
		_ = http.NewResponseController(w).Flush()
	}
	s.trial(r.URL.Path).observer.see("the handler works")
}

// observe sends one request, and returns what the outermost middleware and the client saw.
func observe(t *testing.T, s *service, m mode, style style) string {
	t.Helper()
	trial := s.newTrial(m, style)
	trial.observer = &observer{finished: make(chan struct{})}
	got := trial.send(t.Context(), secondTry, longTimeout)
	await(t, trial.observer.finished, "the server")

	events := trial.observer.events
	if style.name == "reverse proxy" { // the network decides how its body is divided
		events = slices.DeleteFunc(events, func(event string) bool { return strings.HasPrefix(event, "write") })
	}
	client := fmt.Sprintf("client: %d %s %s, failed %v", got.status, describeHeader(got.header), describeBytes([]byte(got.body)), got.err != nil)
	return strings.Join(append(events, client), "\n")
}

// observer lists what happens at the outermost middleware during one request.
type observer struct {
	events   []string
	finished chan struct{}
}

func (o *observer) see(event ...any) {
	o.events = append(o.events, strings.TrimSpace(fmt.Sprintln(event...)))
}

func (o *observer) seeFiberResponse(response *fasthttp.Response, err error) {
	defer close(o.finished)

	header := http.Header{}
	for name, value := range response.Header.All() {
		header.Add(string(name), string(value))
	}
	o.see("status", response.StatusCode(), describeHeader(header), "error", err)
	if !response.IsBodyStream() {
		o.see("body", describeBytes(response.Body()))
	}
}

type observedWriter struct {
	http.ResponseWriter
	observer *observer
}

func (w *observedWriter) WriteHeader(status int) {
	w.observer.see("status", status, describeHeader(w.Header()))
	w.ResponseWriter.WriteHeader(status)
}

func (w *observedWriter) Write(b []byte) (int, error) {
	w.observer.see("write", describeBytes(b), describeHeader(w.Header()))
	return w.ResponseWriter.Write(b)
}

func (w *observedWriter) Flush() {
	w.observer.see("flush")
	w.ResponseWriter.(http.Flusher).Flush()
}

func describeBytes(b []byte) string {
	return fmt.Sprintf("%d bytes (%08x)", len(b), crc32.ChecksumIEEE(b))
}

// describeHeader leaves out the values that differ in every response.
func describeHeader(header http.Header) string {
	header = header.Clone()
	header.Del("Date")
	for i, cookie := range header["Set-Cookie"] {
		header["Set-Cookie"][i], _, _ = strings.Cut(cookie, "=")
	}
	return fmt.Sprint(header)
}
