package adaptertest

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// UploadSize is more than the buffers of a loopback connection hold, so a client can send it only to
// a server that reads it.
const UploadSize = 16 << 20

// RunUploads checks what happens to a body that the lock has not buffered, if the handler does not
// run.
func (a Idempotency[K, O, M]) RunUploads(t *testing.T) {
	a = namingMissing(a)
	discardLogs(t)
	t.Run("the client sends before it reads", a.testUploadIsReplayed)
	t.Run("what is read", a.testWhichUploadsAreRead)

	// These depend on the server, which for such a framework is not the one that runs here.
	if !a.Buffered {
		t.Run("Expect", a.testUploadIsNotRequested)
		t.Run("slow client", a.testSlowUpload)
		t.Run("behind a status logger", a.testUploadBehindLogger)
		t.Run("behind a writer that hides the connection", a.testUploadBehindOpaqueWriter)
		t.Run("behind a pooled writer", a.testUploadBehindPooledWriter)
		t.Run("the writer is reused during the read", a.testStalledUploadDropsOnlyItself)
		t.Run("the writer is reused before the read", a.testWriterIsReusedBeforeTheRead)
		t.Run("the HTTP2 request has ended", a.testUploadOutlastsHTTP2Request)
	}
}

// mountUploads returns a service that has a stored response, "run 1", for the key "done". The key
// "busy" is held, and the response of "gzip" is stored with that encoding.
func (a Idempotency[K, O, M]) mountUploads(t *testing.T, fingerprint O) http.Handler {
	locks := locktest.New(t)
	holder := hold(t, locks, "K:busy")
	t.Cleanup(func() { _ = holder.Release(t.Context()) })

	count := countRuns()
	lock := a.By(a.Keys.Header("K"), a.Options.Locker(locks), a.Options.Replay(keep), fingerprint)
	service := a.Mount([]M{lock}, func(h Handling) error {
		if h.R.Header.Get("K") == "gzip" {
			h.W.Header().Set("Content-Encoding", "gzip")
		}
		return count(h)
	})

	for _, key := range []string{"done", "gzip"} {
		r := httptest.NewRequest(http.MethodPost, "/o/1", nil)
		r.Header = http.Header{"K": {key}, "Digest": {"a"}, "Accept-Encoding": {"gzip"}}
		service.ServeHTTP(httptest.NewRecorder(), r)
	}
	testwait.Until(t, "the responses to be stored", func() bool { return len(locks.Leases()) == 1 })
	return service
}

// UploadHead returns the head of a request to /o/1 whose header K is "done", with more header lines.
func UploadHead(proto string, length int, more ...string) string {
	lines := []string{"POST /o/1 " + proto, "Host: shop", "K: done", fmt.Sprint("Content-Length: ", length)}
	return strings.Join(append(lines, more...), "\r\n") + "\r\n\r\n"
}

// SendUpload writes head and size bytes of body to a new connection, and only then returns it for
// reading, as nginx does.
func SendUpload(t *testing.T, addr, head string, size int) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(waitTimeout))

	if _, err := (&net.Buffers{[]byte(head), make([]byte, size)}).WriteTo(conn); err != nil {
		t.Fatalf("sending the request: %v; want the server to read all of it", err)
	}
	return conn
}

// WantReplay fails the test unless the next response on conn is a replay of "run 1".
func WantReplay(t *testing.T, conn net.Conn) {
	t.Helper()
	res, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatalf("reading the response: %v; want a replay", err)
	}
	if res.StatusCode != http.StatusOK || res.Header.Get("Idempotency-Replayed") != "true" {
		t.Fatalf("got %d with the header %v, want a replayed 200", res.StatusCode, res.Header)
	}

	if res.Header.Get("Content-Encoding") == "gzip" {
		if res.Body, err = gzip.NewReader(res.Body); err != nil {
			t.Fatalf("decompressing the replay: %v", err)
		}
	}
	if body, err := io.ReadAll(res.Body); string(body) != "run 1" || err != nil {
		t.Errorf(`got the body %q and the error %v, want "run 1"`, body, err)
	}
}

func (a Idempotency[K, O, M]) testUploadIsReplayed(t *testing.T) {
	for name, c := range map[string]struct {
		proto       string
		fingerprint O
	}{
		"HTTP/1.1":                  {"HTTP/1.1", a.WithoutFingerprint()},
		"HTTP/1.0":                  {"HTTP/1.0", a.WithoutFingerprint()},
		"a fingerprint of a header": {"HTTP/1.1", a.WithFingerprint(a.Keys.Header("Digest"))},
	} {
		t.Run(name, func(t *testing.T) {
			service := start(t, c.proto, a.mountUploads(t, c.fingerprint))
			addr := strings.TrimPrefix(service.url, "http://")
			WantReplay(t, SendUpload(t, addr, UploadHead(c.proto, UploadSize, "Digest: a"), UploadSize))
		})
	}
}

func (a Idempotency[K, O, M]) testWhichUploadsAreRead(t *testing.T) {
	const size = 2 << 20 // too large to be buffered
	without, ofHeader := a.WithoutFingerprint(), a.WithFingerprint(a.Keys.Header("Digest"))
	unchanged := func(*http.Request) {}
	failAtTheEnd := func(r *http.Request) {
		r.ContentLength++
		r.Body = io.NopCloser(io.MultiReader(r.Body, iotest.ErrReader(io.ErrUnexpectedEOF)))
	}

	for name, c := range map[string]struct {
		fingerprint O
		key         string
		change      func(*http.Request)
		status      int
		isRead      bool
	}{
		"a replay":                     {without, "done", unchanged, http.StatusOK, true},
		"the read fails":               {without, "done", failAtTheEnd, http.StatusOK, true},
		"unknown length":               {without, "done", func(r *http.Request) { r.ContentLength = -1 }, http.StatusOK, false},
		"HTTP/2":                       {without, "done", func(r *http.Request) { r.ProtoMajor = 2 }, http.StatusOK, a.Buffered},
		"a busy key":                   {without, "busy", unchanged, http.StatusConflict, false},
		"no key":                       {without, "", unchanged, http.StatusBadRequest, false},
		"a response in another coding": {without, "gzip", unchanged, http.StatusConflict, false},
		"another fingerprint":          {ofHeader, "done", unchanged, http.StatusUnprocessableEntity, false},
	} {
		t.Run(name, func(t *testing.T) {
			body := bytes.NewReader(make([]byte, size))
			r := httptest.NewRequest(http.MethodPost, "/o/1", body)
			r.Header = http.Header{"K": {c.key}, "Digest": {"b"}}
			c.change(r)
			w := httptest.NewRecorder()
			a.mountUploads(t, c.fingerprint).ServeHTTP(w, r)

			want := 0
			if c.isRead {
				want = size
			}
			if read := size - body.Len(); w.Code != c.status || read != want {
				t.Errorf("got %d after %d bytes were read, want %d after %d", w.Code, read, c.status, want)
			}
		})
	}
}

// A client that waits for "100 Continue" gets the replay instead.
func (a Idempotency[K, O, M]) testUploadIsNotRequested(t *testing.T) {
	service := start(t, "HTTP/1.1", a.mountUploads(t, a.WithoutFingerprint()))
	head := UploadHead("HTTP/1.1", UploadSize, "Expect: 100-continue")
	WantReplay(t, SendUpload(t, strings.TrimPrefix(service.url, "http://"), head, 0))
}

// The server reads for as long as the client keeps to the minimum rate, and replays in either case.
func (a Idempotency[K, O, M]) testSlowUpload(t *testing.T) {
	const length, piece = 1 << 20, 16 << 10
	for name, c := range map[string]struct {
		pieces       int
		writeTimeout time.Duration
		want         time.Duration // from the last piece to the replay
	}{
		"it keeps sending":         {length / piece, 0, 0},
		"it outlasts WriteTimeout": {length / piece, time.Minute, 0},
		"it stops":                 {1, 0, 30 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				conn := dialInBubble(t, &http.Server{Handler: a.mountUploads(t, a.WithoutFingerprint()), WriteTimeout: c.writeTimeout})
				_, _ = io.WriteString(conn, UploadHead("HTTP/1.1", length))
				for i := range c.pieces {
					time.Sleep(10 * time.Second)
					if _, err := conn.Write(make([]byte, piece)); err != nil {
						t.Fatalf("sending piece %d: %v; want the server to read it", i, err)
					}
				}

				sent := time.Now()
				WantReplay(t, conn)
				if waited := time.Since(sent); waited != c.want {
					t.Errorf("the replay came %v after the last piece, want %v", waited, c.want)
				}
			})
		})
	}
}

// dialInBubble runs server in the test's synctest bubble, and returns a connection to it.
func dialInBubble(t *testing.T, server *http.Server) net.Conn {
	t.Helper()
	listener := NewPipeListener()
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() {
		_ = server.Close()
		time.Sleep(time.Second) // the server takes half of one to end a connection
	})

	conn, err := listener.DialContext(t.Context(), "tcp", "shop")
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.SetDeadline(time.Now().Add(time.Hour))
	return conn
}
