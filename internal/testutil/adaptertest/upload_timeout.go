package adaptertest

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core/locktest"
)

// These cases are about an upload that stalls behind a timeout middleware which returns while the lock
// is still at work. The framework then reuses its writer, and the server ends the request.

// stalledUpload is a body of which nothing arrives for an hour, and the writer of its connection.
type stalledUpload struct {
	*httptest.ResponseRecorder
	interrupted chan struct{}
	once        sync.Once
}

func newStalledUpload() *stalledUpload {
	return &stalledUpload{ResponseRecorder: httptest.NewRecorder(), interrupted: make(chan struct{})}
}

func (u *stalledUpload) Read([]byte) (int, error) {
	select {
	case <-u.interrupted:
		return 0, os.ErrDeadlineExceeded
	case <-time.After(time.Hour):
		return 0, io.ErrUnexpectedEOF
	}
}

func (u *stalledUpload) SetReadDeadline(time.Time) error {
	u.once.Do(func() { close(u.interrupted) })
	return nil
}

// uploadReader is a place where a body is read at the minimum rate.
type uploadReader[O any] struct {
	options []O
	key     string // of which "done" has a stored response
	length  int64
	credit  time.Duration
}

func (a Idempotency[K, O, M]) uploadReaders() map[string]uploadReader[O] {
	const unbuffered = 1<<20 + 1
	replay := a.Options.Replay(keep)
	return map[string]uploadReader[O]{
		"the handler":     {nil, "new", unbuffered, 5 * time.Second},
		"the prefetch":    {nil, "new", uploadPiece, 30 * time.Second},
		"the fingerprint": {[]O{replay}, "new", uploadPiece, 30 * time.Second},
		"the discard":     {[]O{replay, a.WithoutFingerprint()}, "done", unbuffered, 30 * time.Second},
	}
}

// mountReader returns a service whose handler reads the body, and which has served the key "done".
func (a Idempotency[K, O, M]) mountReader(middlewares ...M) http.Handler {
	service := a.Mount(middlewares, func(h Handling) error {
		_, _ = io.Copy(io.Discard, h.R.Body)
		_, err := io.WriteString(h.W, "read")
		return err
	})

	first := httptest.NewRequest(http.MethodPost, "/o/1", nil)
	first.Header.Set("K", "done")
	service.ServeHTTP(httptest.NewRecorder(), first)
	synctest.Wait()
	return service
}

// request returns a request to a server without a ReadTimeout.
func (u uploadReader[O]) request(ctx context.Context, body io.Reader) *http.Request {
	ctx = context.WithValue(ctx, http.ServerContextKey, &http.Server{WriteTimeout: uploadWriteTimeout})
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/o/1", body)
	r.Header.Set("K", u.key)
	r.ContentLength = u.length
	return r
}

// readDeadlineWriter sets read deadlines itself, although it has Unwrap.
type readDeadlineWriter struct {
	unwrappingPooledWriter
	upload *stalledUpload
}

func (w readDeadlineWriter) SetReadDeadline(deadline time.Time) error {
	return w.upload.SetReadDeadline(deadline)
}

// writeDeadlineWriter sets write deadlines itself, and leaves read deadlines to the writer in it.
type writeDeadlineWriter struct{ unwrappingPooledWriter }

func (writeDeadlineWriter) SetWriteDeadline(time.Time) error { return nil }

// The client is dropped, and the request that has got its writer is left alone.
func (a Idempotency[K, O, M]) testStalledUploadDropsOnlyItself(t *testing.T) {
	for name, reader := range a.uploadReaders() {
		for writer, wrap := range map[string]func(*pooledWriter, *stalledUpload) http.ResponseWriter{
			"Unwrap": func(w *pooledWriter, _ *stalledUpload) http.ResponseWriter { return unwrappingPooledWriter{w} },
			"SetWriteDeadline": func(w *pooledWriter, _ *stalledUpload) http.ResponseWriter {
				return writeDeadlineWriter{unwrappingPooledWriter{w}}
			},
			"SetReadDeadline": func(w *pooledWriter, upload *stalledUpload) http.ResponseWriter {
				w.ResponseWriter = httptest.NewRecorder()
				return readDeadlineWriter{unwrappingPooledWriter{w}, upload}
			},
		} {
			t.Run(name+" with "+writer, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					service := a.mountReader(a.By(a.Keys.Header("K"), append(reader.options, a.Options.Locker(locktest.New(t)))...))
					upload := newStalledUpload()
					pooled, other := &pooledWriter{upload}, &deadlineCounter{ResponseRecorder: httptest.NewRecorder()}
					body := &notifyingBody{io.NopCloser(upload), func() { pooled.ResponseWriter = other }}

					began := time.Now()
					service.ServeHTTP(wrap(pooled, upload), reader.request(t.Context(), body))
					if waited := time.Since(began); waited != reader.credit || other.deadlines != 0 {
						t.Errorf("the client was dropped after %v and the other request got %d deadlines, want %v and none",
							waited, other.deadlines, reader.credit)
					}
				})
			})
		}
	}
}

// The timeout fires before the body is read, while a key function looks up the session. Under an outer
// lock with replay the request goes on all the same.
func (a Idempotency[K, O, M]) testWriterIsReusedBeforeTheRead(t *testing.T) {
	readers := a.uploadReaders()
	delete(readers, "the fingerprint") // ginlock buffers that body before it calls the key function
	for name, reader := range readers {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				onLookup := func() {}
				key := a.Keys.Custom(func(r *http.Request) (string, error) {
					onLookup()
					return r.Header.Get("K"), nil
				})
				service := a.mountReader(
					a.By(a.Keys.Header("K"), a.Options.Locker(noOpLocker), a.Options.Replay(keep), a.WithoutFingerprint()),
					a.By(key, append(reader.options, a.Options.Locker(locktest.New(t)))...))

				upload := newStalledUpload()
				pooled, other := &pooledWriter{upload}, &deadlineCounter{ResponseRecorder: httptest.NewRecorder()}
				ctx, end := context.WithCancel(t.Context())
				defer end()
				onLookup = func() {
					end()
					pooled.ResponseWriter = other
				}

				service.ServeHTTP(unwrappingPooledWriter{pooled}, reader.request(ctx, upload))
				if ctx.Err() == nil || other.deadlines != 0 {
					t.Errorf("the request ended with %v and the other one got %d deadlines, want it canceled and none", ctx.Err(), other.deadlines)
				}
			})
		})
	}
}

// lateWriter keeps a late response, as a timeout middleware does, and unwraps to the server's writer.
type lateWriter struct {
	*httptest.ResponseRecorder
	server http.ResponseWriter
}

func (w lateWriter) Unwrap() http.ResponseWriter { return w.server }

// endedHTTP2Writer returns the writer of an HTTP/2 request that the server has ended.
func endedHTTP2Writer(t *testing.T) lateWriter {
	w := lateWriter{ResponseRecorder: httptest.NewRecorder()}
	client := clientInBubble(t, &http.Server{
		Protocols: onlyProtocol(true),
		Handler:   http.HandlerFunc(func(server http.ResponseWriter, _ *http.Request) { w.server = server }),
	})
	postOrder(t, client)
	synctest.Wait()
	return w
}

// A read that the end of its request has not yet interrupted runs out of credit.
func (a Idempotency[K, O, M]) testUploadOutlastsHTTP2Request(t *testing.T) {
	for name, reader := range a.uploadReaders() {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				service := a.mountReader(a.By(a.Keys.Header("K"), append(reader.options, a.Options.Locker(locktest.New(t)))...))
				body := &notifyingBody{io.NopCloser(bytes.NewReader(make([]byte, reader.length))), sync.OnceFunc(func() { time.Sleep(time.Minute) })}

				w, r := endedHTTP2Writer(t), reader.request(t.Context(), body)
				r.ProtoMajor = 2
				if service.ServeHTTP(w, r); w.Body.String() != "read" {
					t.Errorf(`got %d %q, want "read"`, w.Code, w.Body)
				}
			})
		})
	}

	t.Run("a goroutine of the handler", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			var proxy sync.WaitGroup
			defer proxy.Wait()
			lock := a.By(a.Keys.Header("K"), a.Options.Locker(locktest.New(t)))
			service := a.Mount([]M{lock}, func(h Handling) error {
				body := h.R.Body
				proxy.Go(func() { _, _ = io.Copy(io.Discard, body) })
				synctest.Wait()
				return nil
			})

			w := endedHTTP2Writer(t)
			service.ServeHTTP(w, a.uploadReaders()["the handler"].request(t.Context(), newStalledUpload()))
			if w.Code != http.StatusOK {
				t.Errorf("got %d, want 200", w.Code)
			}
		})
	})
}
