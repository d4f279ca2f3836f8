package adaptertest

import (
	"compress/gzip"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/admit"
)

// replayRoute returns a route that replays under the client's Idempotency-Key.
func replayRoute(t *testing.T, handler func(w http.ResponseWriter, r *http.Request) error) Route {
	return Route{Path: "/o/:id", Key: from("header", "Idempotency-Key"), Handler: handler,
		Options: HTTPOptions{Options: Options{Locker: locktest.New(t), Replay: keep}}}
}

func withKey(key string, more ...string) http.Header {
	header := http.Header{"Idempotency-Key": {key}}
	for i := 0; i < len(more); i += 2 {
		header[more[i]] = []string{more[i+1]}
	}
	return header
}

// The handler's response is replayed, without what belongs to one request or connection.
func whatIsStored(t *testing.T, h HTTP, proto string) {
	route := replayRoute(t, func(w http.ResponseWriter, _ *http.Request) error {
		header := w.Header()
		header.Set("Location", "/orders/42")
		header["X-Two"] = []string{"a", "b: c"}
		header.Set("Set-Cookie", "session=secret")
		header.Set("Vary", "Accept, Origin")
		header.Del("X-Outer")
		w.WriteHeader(http.StatusCreated)
		_, _ = io.WriteString(w, "<!DOCTYPE html>")
		_, err := io.WriteString(w, "<p>\r\n\r\n\x00")
		header.Set("X-Late", "not sent")
		return err
	})
	route.Method = http.MethodPost
	requests := 0
	service := start(t, proto, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests++
		w.Header().Set("X-Request-Id", fmt.Sprint(requests))
		w.Header().Set("Vary", "Origin")
		w.Header().Set("X-Outer", "gone")
		h.mount(t, route).ServeHTTP(w, r)
	}))
	post := func() reply { return service.do(t.Context(), http.MethodPost, "/o/1", withKey("k"), nil) }
	first, second := post(), post()
	if second.header.Get("X-Request-Id") != "2" || second.header.Get("Set-Cookie") != "" || second.header.Get("Idempotency-Replayed") != "true" {
		t.Errorf("the retry's header is %v, want X-Request-Id 2, Idempotency-Replayed true and no Set-Cookie", second.header)
	}
	for _, own := range []string{"X-Request-Id", "Set-Cookie", "Idempotency-Replayed", "Date"} {
		first.header.Del(own)
		second.header.Del(own)
	}
	if first.status != http.StatusCreated || first.status != second.status || first.body != second.body ||
		!maps.EqualFunc(first.header, second.header, slices.Equal) {
		t.Errorf("first  %+v\nsecond %+v\nwant 201 twice, with the same body and header", first, second)
	}
	if kind := second.header.Get("Content-Type"); kind != "text/html; charset=utf-8" && !h.Buffered || second.header.Get("X-Late") != "" {
		t.Errorf("the retry's header is %v, want no X-Late and, unless the adapter buffers, the type text/html; charset=utf-8", second.header)
	}
}

func sameRequest(t *testing.T, h HTTP, proto string) {
	var runs atomic.Int32
	route := replayRoute(t, func(w http.ResponseWriter, r *http.Request) error {
		body, err := io.ReadAll(r.Body)
		if err != nil || len(body) == 0 && r.URL.Query().Get("parsed") == "" {
			t.Errorf("the handler reads %d bytes, %v; want no error, and a body unless it was parsed before", len(body), err)
		}
		_, err = fmt.Fprintf(w, "run %d", runs.Add(1))
		return err
	})
	route.Options.MaxBody = 1000
	route.Method = http.MethodPost
	mounted := h.mount(t, route)
	service := start(t, proto, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("parsed") != "" {
			_ = r.PostFormValue("csrf") // a middleware further out takes the body
		}
		http.StripPrefix(r.Header.Get("Mounted-At"), mounted).ServeHTTP(w, r)
	}))
	form := func(boundary, value string) string {
		return "--" + boundary + "\r\nContent-Disposition: form-data; name=\"a\"\r\n\r\n" + value + "\r\n--" + boundary + "--\r\n"
	}
	multi := func(boundary string) []string {
		return []string{"Content-Type", "multipart/form-data; boundary=" + boundary}
	}
	file := func(boundary, content string) string {
		return strings.Replace(form(boundary, content), `"a"`, `"a"; filename="a.txt"`, 1)
	}
	mountedAt := func(prefix string) []string { return []string{"Mounted-At", prefix} }
	urlencoded := []string{"Content-Type", "application/x-www-form-urlencoded"}
	for i, c := range []struct {
		name           string
		target, body   string
		header         []string
		target2, body2 string
		header2        []string
		want           int
	}{
		{"the same", "/o/1?a=1", "x", nil, "/o/1?a=1", "x", nil, 200},
		{"another writing of the path", "/o/ab", "x", nil, "/o/a%62", "x", nil, 200},
		{"another path", "/o/1", "x", nil, "/o/2", "x", nil, 422},
		{"the same path of another service", "/shop/o/1", "x", mountedAt("/shop"), "/refunds/o/1", "x", mountedAt("/refunds"), 422},
		{"another query", "/o/1?a=1", "x", nil, "/o/1?a=2", "x", nil, 422},
		{"another body", "/o/1", "x", nil, "/o/1", "y", nil, 422},
		{"what moves from the query to the body", "/o/1?a", "bx", nil, "/o/1?ab", "x", nil, 422},
		{"a form with another boundary", "/o/1", form("abc", "1"), multi("abc"), "/o/1", form("xyz", "1"), multi("xyz"), 200},
		{"another form", "/o/1", form("abc", "1"), multi("abc"), "/o/1", form("xyz", "2"), multi("xyz"), 422},
		{"a form that was parsed before", "/o/1?parsed=1", "a=1", urlencoded, "/o/1?parsed=1", "a=1", urlencoded, 200},
		{"another form that was parsed before", "/o/1?parsed=1", "a=1", urlencoded, "/o/1?parsed=1", "a=2", urlencoded, 422},
		{"a file that was parsed before", "/o/1?parsed=1", file("abc", "1"), multi("abc"), "/o/1?parsed=1", file("xyz", "1"), multi("xyz"), 200},
		{"another file that was parsed before", "/o/1?parsed=1", file("abc", "1"), multi("abc"),
			"/o/1?parsed=1", file("xyz", "2"), multi("xyz"), 422},
		{"a body over the cap", "/o/1", strings.Repeat("x", 1000), nil, "/o/1", strings.Repeat("x", 1001), nil, 413},
	} {
		t.Run(c.name, func(t *testing.T) {
			if h.Buffered && (strings.Contains(c.target, "parsed") || slices.Contains(c.header, "Mounted-At")) {
				t.Skip("needs an outer net/http middleware")
			}
			key := fmt.Sprint("key-", i)
			first := service.do(t.Context(), http.MethodPost, c.target, withKey(key, c.header...), strings.NewReader(c.body))
			second := service.do(t.Context(), http.MethodPost, c.target2, withKey(key, c.header2...), strings.NewReader(c.body2))
			if first.status != http.StatusOK || second.status != c.want || c.want == http.StatusOK && second.body != first.body {
				t.Errorf("first %+v, second %+v, want %d", first, second, c.want)
			}
			if kind := second.problem().Type; c.want == 422 && !strings.HasSuffix(kind, "#hdr-Mismatch") {
				t.Errorf("the problem type is %q, want one that ends in #hdr-Mismatch", kind)
			}
		})
	}
}

func withoutBody(t *testing.T, h HTTP, proto string) {
	for method, handler := range map[string]func(w http.ResponseWriter, r *http.Request) error{
		http.MethodHead: func(w http.ResponseWriter, _ *http.Request) error {
			w.Header().Set("Content-Length", "5")
			_, err := io.WriteString(w, "hello")
			return err
		},
		http.MethodDelete: func(w http.ResponseWriter, _ *http.Request) error {
			w.WriteHeader(http.StatusNoContent)
			return nil
		},
		http.MethodPut: func(http.ResponseWriter, *http.Request) error { return nil },
	} {
		var runs atomic.Int32
		route := replayRoute(t, func(w http.ResponseWriter, r *http.Request) error { runs.Add(1); return handler(w, r) })
		route.Method = method
		mounted := h.mount(t, route)
		service := start(t, proto, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { mounted.ServeHTTP(noEmptyWrites{w, t}, r) }))
		send := func() reply { return service.do(t.Context(), method, "/o/1", withKey("k"), nil) }
		first, second := send(), send()
		if runs.Load() != 1 || first.status != second.status || first.body+second.body != "" ||
			first.header.Get("Content-Length") != second.header.Get("Content-Length") || second.header.Get("Idempotency-Replayed") != "true" {
			t.Errorf("%s, %d runs: %+v, and then %+v; want 1 run, and a replay with the same status and Content-Length, both without a body",
				method, runs.Load(), first, second)
		}
	}
}

// The work is done, so it is not repeated, but its truncated response is not replayed either.
func truncatedResponse(t *testing.T, h HTTP, proto string) {
	h.skipIfBuffered(t)
	for i, sent := range []string{"", "half of it"} {
		var runs atomic.Int32
		service := h.start(t, proto, replayRoute(t, func(w http.ResponseWriter, _ *http.Request) error {
			runs.Add(1)
			w.Header().Set("Content-Length", "20")
			w.WriteHeader(http.StatusCreated)
			_, err := io.WriteString(w, sent)
			return err
		}))
		post := func() reply { return service.do(t.Context(), http.MethodPost, "/o/1", withKey(fmt.Sprint(i)), nil) }
		if first := post(); first.err == nil {
			t.Errorf("a response cut off after %q: got %+v, want an error", sent, first)
		}
		if again := post(); again.result().Reason != admit.Completed || runs.Load() != 1 {
			t.Errorf("after %q: %+v in %d runs, want completed", sent, again, runs.Load())
		}
	}
}

// noEmptyWrites stands for middlewares that compress every write, and so turn an empty body into
// 23 bytes.
type noEmptyWrites struct {
	http.ResponseWriter
	t *testing.T
}

func (c noEmptyWrites) Write(b []byte) (int, error) {
	if len(b) == 0 {
		c.t.Error("a body of no bytes is written")
	}
	return c.ResponseWriter.Write(b)
}

// With compression outside the lock, each client gets the encoding that it accepts.
func compressedOutside(t *testing.T, h HTTP, proto string) {
	text := strings.Repeat("hello ", 100)
	route := replayRoute(t, func(w http.ResponseWriter, _ *http.Request) error {
		w.Header().Set("Content-Type", "text/plain")
		_, err := io.WriteString(w, text)
		return err
	})
	route.Method = http.MethodPost
	mounted := h.mount(t, route)
	service := start(t, proto, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Accept-Encoding") != "gzip" {
			mounted.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Encoding", "gzip")
		zipped := gzip.NewWriter(w)
		mounted.ServeHTTP(gzipWriter{w, zipped}, r)
		_ = zipped.Close()
	}))
	for i, accepts := range []string{"identity", "gzip", "identity", "gzip", "identity"} {
		got := service.do(t.Context(), http.MethodPost, "/o/1", withKey(fmt.Sprint(i/3), "Accept-Encoding", accepts), nil)
		if got.header.Get("Content-Encoding") == "gzip" {
			unzipped, err := gzip.NewReader(strings.NewReader(got.body))
			if err != nil {
				t.Fatal(err)
			}
			plain, _ := io.ReadAll(unzipped)
			got.body = string(plain)
		} else if accepts == "gzip" {
			t.Errorf("the header is %v, want Content-Encoding gzip", got.header)
		}
		if got.status != http.StatusOK || got.body != text || !strings.HasPrefix(got.header.Get("Content-Type"), "text/plain") {
			t.Errorf("Accept-Encoding %s: got %+v, want 200 with the handler's text as text/plain", accepts, got)
		}
	}
}

// The type of a body that the handler compressed is not sniffed.
func compressedInside(t *testing.T, h HTTP, proto string) {
	service := h.start(t, proto, replayRoute(t, func(w http.ResponseWriter, _ *http.Request) error {
		w.Header().Set("Content-Encoding", "gzip")
		zipped := gzip.NewWriter(w)
		defer func() { _ = zipped.Close() }()
		_, err := io.WriteString(zipped, "hello")
		return err
	}))
	for range 2 {
		got := service.do(t.Context(), http.MethodPost, "/o/1", withKey("k", "Accept-Encoding", "gzip"), nil)
		if got.status != http.StatusOK || got.header.Get("Content-Type") != "" && !h.Buffered || got.header.Get("Content-Encoding") != "gzip" {
			t.Errorf("got %+v, want 200 in gzip, without a sniffed Content-Type", got)
		}
	}
}

// The type is sniffed from what was written before the first flush.
func typeSniffedAtFlush(t *testing.T, h HTTP, proto string) {
	service := h.start(t, proto, replayRoute(t, func(w http.ResponseWriter, _ *http.Request) error {
		_, _ = io.WriteString(w, "<")
		_ = http.NewResponseController(w).Flush()
		_, err := io.WriteString(w, "html>")
		return err
	}))
	for range 2 {
		got := service.do(t.Context(), http.MethodPost, "/o/1", withKey("k"), nil)
		if got.body != "<html>" || !strings.HasPrefix(got.header.Get("Content-Type"), "text/plain") {
			t.Errorf("got %+v, want the body <html> as text/plain", got)
		}
	}
}

type gzipWriter struct {
	http.ResponseWriter
	zipped *gzip.Writer
}

// Write reports more bytes than it was given, as echo v4's Gzip does after buffering.
func (c gzipWriter) Write(b []byte) (int, error) {
	n, err := c.zipped.Write(b)
	return n + 1, err
}

// A stored result that is not an HTTP response is never sent.
func foreignResult(t *testing.T, h HTTP, proto string) {
	locks := locktest.New(t)
	route := replayRoute(t, nil)
	route.Options.Locker = locks
	service := h.start(t, proto, route)
	for _, result := range []string{"", `{"secret":1}`, "HTTP"} {
		key := fmt.Sprint("key-", len(result))
		if err := hold(t, locks, "Idempotency-Key:"+key).Complete(t.Context(), []byte(result), keep); err != nil {
			t.Fatal(err)
		}
		got := service.do(t.Context(), http.MethodPost, "/o/1", withKey(key), nil)
		if got.status != http.StatusConflict || !strings.HasSuffix(got.problem().Type, "#hdr-Completed") || got.header.Get("Retry-After") != "" {
			t.Errorf("%q: %+v, want completed", result, got)
		}
	}
}

// An encoded body, such as an upstream server's, is replayed only to clients that can decode it.
func encodedForAnotherClient(t *testing.T, h HTTP, proto string) {
	var runs atomic.Int32
	service := h.start(t, proto, replayRoute(t, func(w http.ResponseWriter, _ *http.Request) error {
		runs.Add(1)
		w.Header().Set("Content-Encoding", "gzip")
		zipped := gzip.NewWriter(w)
		_, _ = io.WriteString(zipped, "hello")
		return zipped.Close()
	}))
	service.client.Transport.(*http.Transport).DisableCompression = true
	post := func(key, acceptEncoding string) reply {
		header := withKey(key)
		if acceptEncoding != "" {
			header.Set("Accept-Encoding", acceptEncoding)
		}
		return service.do(t.Context(), http.MethodPost, "/o/1", header, nil)
	}

	first := post("asked", "gzip")
	for acceptEncoding, isReplayed := range map[string]bool{
		"gzip": true, "br, GZIP;q=0.5": true, "*": true,
		"identity": false, "br": false, "gzip;q=0, *": false, "*; q=0": false, "": false,
	} {
		got := post("asked", acceptEncoding)
		if isReplayed && got.body != first.body || !isReplayed && got.result().Reason != admit.Completed {
			t.Errorf("Accept-Encoding %q: %+v, want replayed %v", acceptEncoding, got, isReplayed)
		}
	}

	if first, again := post("unasked", ""), post("unasked", ""); again.body != first.body {
		t.Errorf("a body that is always encoded: the retry got %+v, want the body %q", again, first.body)
	}
	if runs.Load() != 2 {
		t.Errorf("%d runs for two submissions, want 2", runs.Load())
	}
}

// A reverse proxy adds the upstream's values to those of outer middlewares.
func addedHeaderValues(t *testing.T, h HTTP, proto string) {
	route := replayRoute(t, func(w http.ResponseWriter, r *http.Request) error {
		w.Header().Add("X-Request-Id", "upstream")
		w.Header().Add("X-Echoed-Id", r.Header.Get("Id"))
		w.Header()["set-cookie"] = []string{"session=secret"}
		w.Header().Del("Set-Cookie")
		return respond(w, nil)
	})
	route.Method = http.MethodPost
	mounted := h.mount(t, route)
	service := start(t, proto, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Request-Id", r.Header.Get("Id"))
		w.Header().Set("X-Echoed-Id", r.Header.Get("Id"))
		w.Header().Set("Set-Cookie", "visitor="+r.Header.Get("Id"))
		mounted.ServeHTTP(w, r)
	}))

	service.do(t.Context(), http.MethodPost, "/o/1", withKey("k", "Id", "1"), nil)
	got := service.do(t.Context(), http.MethodPost, "/o/1", withKey("k", "Id", "2"), nil)
	for name, want := range map[string][]string{
		"Idempotency-Replayed": {"true"}, "X-Request-Id": {"2", "upstream"}, "X-Echoed-Id": {"2"}, "Set-Cookie": {"visitor=2"},
	} {
		if !slices.Equal(got.header[name], want) {
			t.Errorf("%s: %q, want %q", name, got.header[name], want)
		}
	}
}

// The database may know a key that Redis has forgotten. Its mismatch is not the response to that key.
func mismatchIsNeverStored(t *testing.T, h HTTP, proto string) {
	var runs atomic.Int32
	route := replayRoute(t, func(w http.ResponseWriter, r *http.Request) error {
		runs.Add(1)
		err := fmt.Errorf("pay: %w", admit.ErrMismatch)
		if h.NoHandlerErrors || r.URL.Query().Has("written") {
			httplock.RefusalOf(r.Context(), err).Write(w)
			return nil
		}
		return err
	})
	route.Options.Success = func(int) bool { return true }
	service := h.start(t, proto, route)

	for i, target := range []string{"/o/1", "/o/1", "/o/1?written", "/o/1?written"} {
		got := service.do(t.Context(), http.MethodPost, target, withKey("k"), nil)
		if got.status != http.StatusUnprocessableEntity || got.result().Reason != admit.Mismatch || int(runs.Load()) != i+1 {
			t.Errorf("%s: %+v after %d runs, want a mismatch from run %d", target, got, runs.Load(), i+1)
		}
	}
}

func handlerSeesSubmission(t *testing.T, h HTTP, proto string) {
	service := h.start(t, proto, replayRoute(t, func(w http.ResponseWriter, r *http.Request) error {
		s := admit.SubmissionOf(r.Context())
		_, err := fmt.Fprint(w, s.Key, " ", len(s.Fingerprint), " ", s.Keep)
		return err
	}))

	got := service.do(t.Context(), http.MethodPost, "/o/1", withKey("k"), nil)
	if want := "Idempotency-Key:k 32 1h0m0s"; got.body != want {
		t.Errorf("%+v, want %q", got, want)
	}
}

// RunReplayHeader checks WithReplayHeader.
func (a Idempotency[K, O, M]) RunReplayHeader(t *testing.T) {
	a = namingMissing(a)
	discardLogs(t)
	service := a.start(t, countRuns(), a.Idempotency(a.user(), keep, a.on(locktest.New(t), a.WithReplayHeader("x-cache-hit"))...))
	for _, want := range []string{"", "true"} {
		got := service.do(t.Context(), http.MethodPost, "/o/1", fromAda, nil)
		if got.body != "run 1" || got.header.Get("X-Cache-Hit") != want || got.header.Get("Idempotency-Replayed") != "" {
			t.Errorf("%+v, want X-Cache-Hit: %s", got, want)
		}
	}
}

// RunReplayByParam checks that ByParam refuses WithReplay, and shows what to write instead in the
// package pkg.
func (a Idempotency[K, O, M]) RunReplayByParam(t *testing.T, pkg string) {
	a = namingMissing(a)
	want := fmt.Sprintf(`%[1]s.By(%[1]s.Join(user, %[1]s.Header("Idempotency-Key")), %[1]s.WithReplay(`, pkg)
	defer func() {
		if got := fmt.Sprint(recover()); !strings.Contains(got, want) {
			t.Errorf("the panic is %s, want one with %s", got, want)
		}
	}()
	a.ByParam("order", a.Options.Replay(keep))
}
