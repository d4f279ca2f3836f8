package adaptertest

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
)

// The client of a slowUpload sends one piece in each interval.
const (
	uploadPiece        = 4 << 10
	uploadInterval     = 100 * time.Millisecond
	uploadWriteTimeout = 10 * time.Second
)

// slowUpload is the retry of an upload, to a server with uploadWriteTimeout.
type slowUpload struct {
	pieces     int
	atOnce     int           // how many of them come with the header
	stall      time.Duration // after those
	work       time.Duration // how long the first request still runs when the retry arrives
	isExtended bool          // an outer middleware extends the write deadline
}

var slowUploads = map[string]slowUpload{
	"it ends early":                      {pieces: 20},
	"it ends just in time":               {pieces: 98},
	"it ends a little too late":          {pieces: 110}, // net/http would read the rest before it responds
	"it ends much too late":              {pieces: 225},
	"it slows down":                      {pieces: 4000, atOnce: 3890},
	"it stalls and catches up":           {pieces: 26, atOnce: 1, stall: 5500 * time.Millisecond},
	"it stalls for a minute":             {pieces: 125, atOnce: 25, stall: time.Minute},
	"it waits for the lock":              {pieces: 225, work: 6 * time.Second},
	"it outlasts an extended timeout":    {pieces: 225, isExtended: true},
	"its wait outlasts an extended time": {pieces: 100, work: 15 * time.Second, isExtended: true},
}

// UploadService returns a service whose route POST /o/1 locks the header K with locker, replay and no
// fingerprint. Its handler calls work, and responds with "run 1".
type UploadService func(locker core.Locker, work func()) http.Handler

// RunSlowUploads checks that a retry gets its replay whatever the server's WriteTimeout is, behind a
// writer that has no Unwrap and embeds the one that it wraps.
func RunSlowUploads(t *testing.T, service UploadService) {
	for name, upload := range slowUploads {
		t.Run(name, func(t *testing.T) { upload.run(t, service) })
	}
}

func (u slowUpload) run(t *testing.T, service UploadService) {
	t.Run("the client sends before it reads", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			conn := u.dial(t, service)
			if err := u.send(conn); err != nil {
				t.Fatalf("sending the request: %v; want the server to read all of it", err)
			}
			WantReplay(t, conn)
		})
	})

	t.Run("the client reads while it sends", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			conn := u.dial(t, service)
			var client sync.WaitGroup
			defer client.Wait()
			defer conn.Close()

			client.Go(func() { _ = u.send(conn) })
			WantReplay(t, conn)
		})
	})
}

// dial starts the service and the first request, and returns a connection for the retry.
func (u slowUpload) dial(t *testing.T, service UploadService) net.Conn {
	handler := service(locktest.New(t, core.WithWait(time.Minute)), func() { time.Sleep(u.work) })

	first := httptest.NewRequest(http.MethodPost, "/o/1", nil)
	first.Header = http.Header{"K": {"done"}, "Accept-Encoding": {"gzip"}}
	go handler.ServeHTTP(httptest.NewRecorder(), first)
	synctest.Wait()

	return dialInBubble(t, &http.Server{WriteTimeout: uploadWriteTimeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if u.isExtended {
			if err := http.NewResponseController(w).SetWriteDeadline(time.Now().Add(time.Hour)); err != nil {
				t.Errorf("extending the write deadline: %v", err)
			}
		}
		handler.ServeHTTP(w, r)
	})})
}

func (u slowUpload) send(conn net.Conn) error {
	head := UploadHead("HTTP/1.1", u.pieces*uploadPiece, "Accept-Encoding: gzip")
	_, err := conn.Write(append([]byte(head), make([]byte, u.atOnce*uploadPiece)...))
	time.Sleep(u.stall)

	for sent := u.atOnce; sent < u.pieces && err == nil; sent++ {
		time.Sleep(uploadInterval)
		_, err = conn.Write(make([]byte, uploadPiece))
	}
	return err
}

// uploadsBehind returns the adapter's UploadService behind the writer that wrap returns.
func (a Idempotency[K, O, M]) uploadsBehind(wrap func(http.ResponseWriter) http.ResponseWriter) UploadService {
	return func(locker core.Locker, work func()) http.Handler {
		lock := a.By(a.Keys.Header("K"), a.Options.Locker(locker), a.Options.Replay(keep), a.WithoutFingerprint())
		count := countRuns()
		service := a.Mount([]M{lock}, func(h Handling) error {
			work()
			return count(h)
		})
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { service.ServeHTTP(wrap(w), r) })
	}
}

type statusLogger struct {
	status int
	http.ResponseWriter
}

func (l *statusLogger) WriteHeader(status int) {
	l.status = status
	l.ResponseWriter.WriteHeader(status)
}

// The outer writer is a struct value, and the inner one a pointer.
func (a Idempotency[K, O, M]) testUploadBehindLogger(t *testing.T) {
	RunSlowUploads(t, a.uploadsBehind(func(w http.ResponseWriter) http.ResponseWriter {
		return &statusLogger{ResponseWriter: struct{ http.ResponseWriter }{w}}
	}))
}

// opaqueWriter gives its name to an embedded field, which is then not exported.
type opaqueWriter = http.ResponseWriter

// The deadline cannot be renewed, so these are the uploads that end before it.
func (a Idempotency[K, O, M]) testUploadBehindOpaqueWriter(t *testing.T) {
	service := a.uploadsBehind(func(w http.ResponseWriter) http.ResponseWriter { return struct{ opaqueWriter }{w} })
	for name, upload := range slowUploads {
		duration := upload.work + upload.stall + time.Duration(upload.pieces-upload.atOnce)*uploadInterval
		if upload.isExtended || duration < uploadWriteTimeout {
			t.Run(name, func(t *testing.T) { upload.run(t, service) })
		}
	}
}

// pooledWriter is like gin's, which serves another request once a timeout middleware has returned.
type pooledWriter struct{ http.ResponseWriter }

type unwrappingPooledWriter struct{ *pooledWriter }

func (w unwrappingPooledWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// deadlineCounter is the writer of another request.
type deadlineCounter struct {
	*httptest.ResponseRecorder
	deadlines int
}

func (c *deadlineCounter) SetReadDeadline(time.Time) error  { c.deadlines++; return nil }
func (c *deadlineCounter) SetWriteDeadline(time.Time) error { c.deadlines++; return nil }

// The client stalls until the server gives up, and the writer passes to another request meanwhile.
func (a Idempotency[K, O, M]) testUploadBehindPooledWriter(t *testing.T) {
	for name, wrap := range map[string]func(*pooledWriter) http.ResponseWriter{
		"with Unwrap":    func(w *pooledWriter) http.ResponseWriter { return unwrappingPooledWriter{w} },
		"without Unwrap": func(w *pooledWriter) http.ResponseWriter { return w },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				other, service := &deadlineCounter{ResponseRecorder: httptest.NewRecorder()}, a.mountUploads(t, a.WithoutFingerprint())
				finished := make(chan struct{})
				conn := dialInBubble(t, &http.Server{WriteTimeout: uploadWriteTimeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					defer close(finished)
					pooled := &pooledWriter{w}
					r.Body = &notifyingBody{r.Body, sync.OnceFunc(func() { pooled.ResponseWriter = other })}
					service.ServeHTTP(wrap(pooled), r)
				})})

				_, _ = io.WriteString(conn, UploadHead("HTTP/1.1", 100*uploadPiece))
				time.Sleep(time.Minute)
				_, _ = conn.Write(make([]byte, uploadPiece))
				_ = conn.Close()
				<-finished

				if other.deadlines != 0 || other.Header().Get("Connection") != "" {
					t.Errorf("the other request got %d deadlines and the header %v, want no deadline and no Connection", other.deadlines, other.Header())
				}
			})
		})
	}
}

// notifyingBody calls onRead before each Read.
type notifyingBody struct {
	io.ReadCloser
	onRead func()
}

func (b *notifyingBody) Read(p []byte) (int, error) {
	b.onRead()
	return b.ReadCloser.Read(p)
}
