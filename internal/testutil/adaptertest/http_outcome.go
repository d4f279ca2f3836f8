package adaptertest

import (
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/admit"
)

// distantBackend is a backend whose releases take effect late. It counts those that have finished.
type distantBackend struct {
	core.Backend
	releases *atomic.Int32
}

func (b distantBackend) Release(ctx context.Context, h driver.Hold, after driver.After) (bool, error) {
	defer b.releases.Add(1)
	time.Sleep(20 * time.Millisecond)
	return b.Backend.Release(ctx, h, after)
}

// A client that has the whole response may send its next request to an instance nearer to Redis.
func responseEndsAfterRelease(t *testing.T, h HTTP, proto string) {
	body := strings.Repeat("x", 20<<10)
	for name, c := range map[string]struct {
		want    string
		respond func(w http.ResponseWriter)
	}{
		"Write":       {body, func(w http.ResponseWriter) { _, _ = w.Write([]byte(body)) }},
		"WriteString": {body, func(w http.ResponseWriter) { _, _ = io.WriteString(w, body) }},
		"ReadFrom":    {body, func(w http.ResponseWriter) { _, _ = io.CopyN(w, strings.NewReader(body+"y"), int64(len(body))) }},
		"one byte":    {"x", func(w http.ResponseWriter) { _, _ = io.WriteString(w, "x") }},
		"no body":     {"", func(w http.ResponseWriter) { w.WriteHeader(http.StatusNoContent) }},
	} {
		backend := distantBackend{core.Local(), new(atomic.Int32)}
		locks, err := core.New(backend)
		if err != nil {
			t.Fatal(err)
		}
		service := h.start(t, proto, Route{Path: "/o/:id", Key: byParam("id"), Options: HTTPOptions{Options: Options{Locker: locks}},
			Handler: func(w http.ResponseWriter, _ *http.Request) error {
				w.Header().Set("Content-Length", strconv.Itoa(len(c.want)))
				c.respond(w)
				return nil
			}})

		got := service.do(t.Context(), http.MethodPost, "/o/1", nil, nil)
		if backend.releases.Load() != 1 {
			t.Errorf("%s: the client has the whole response before the release", name)
		}
		if got.err != nil || got.body != c.want {
			t.Errorf("%s: %d with %d bytes, %v; want %d bytes", name, got.status, len(got.body), got.err, len(c.want))
		}
		if err := locks.Close(t.Context()); err != nil {
			t.Error(err)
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
		t.Errorf("a body that is always encoded: %+v", again)
	}
	if runs.Load() != 2 {
		t.Errorf("%d runs for two submissions", runs.Load())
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
	mounted := h.Mount(t, route)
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

// An error does not always mean that the response was cut short.
func errorAfterResponse(t *testing.T, h HTTP, proto string) {
	h.skipIfBuffered(t)
	if h.NoHandlerErrors {
		t.Skip("handlers of this framework return no error")
	}

	for name, c := range map[string]struct {
		header     []string
		body       string
		isReplayed bool
	}{
		"a JSON document":      {[]string{"Content-Type", "application/json"}, `{"order":42}`, true},
		"the declared length":  {[]string{"Content-Length", "4"}, "paid", true},
		"half a JSON document": {[]string{"Content-Type", "application/json"}, `[{"order":42}`, false},
		"text":                 {[]string{"Content-Type", "text/csv"}, "42,paid\n", false},
	} {
		service := h.start(t, proto, replayRoute(t, func(w http.ResponseWriter, _ *http.Request) error {
			w.Header().Set(c.header[0], c.header[1])
			_, _ = io.WriteString(w, c.body)
			return io.ErrUnexpectedEOF
		}))

		service.do(t.Context(), http.MethodPost, "/o/1", withKey("k"), nil)
		got := service.do(t.Context(), http.MethodPost, "/o/1", withKey("k"), nil).result()
		if c.isReplayed && !(got.Replayed && got.Text == c.body) || !c.isReplayed && got.Reason != admit.Completed {
			t.Errorf("%s: %+v, want replayed %v", name, got, c.isReplayed)
		}
	}
}
