package adaptertest

import (
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
)

// Behind a writer without Unwrap, such as that of gin's gzip, WriteTimeout cannot be renewed. An upload
// that ends in time is read. Another gets its replay while the client is still sending.
func (a Idempotency[K, O, M]) testUploadWithFixedDeadline(t *testing.T) {
	for name, c := range map[string]struct {
		length, first int           // of the body, and of what is sent of it at once
		want          time.Duration // from the header to the replay
	}{
		"it ends early":          {20 * uploadPiece, 0, 2 * time.Second},
		"it ends just in time":   {85 * uploadPiece, 0, 8500 * time.Millisecond},
		"it would end too late":  {225 * uploadPiece, 0, fixedWriteTimeout / 2},
		"little is left of it":   {110 * uploadPiece, 0, fixedWriteTimeout / 2}, // net/http would read that before it responds
		"it slows down too much": {4000 * uploadPiece, 3890 * uploadPiece, 9 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if waited := timeReplay(t, a.mountUploads(t, a.WithoutFingerprint()), c.length, c.first); waited != c.want {
					t.Errorf("the replay came after %v, want %v", waited, c.want)
				}
			})
		})
	}
}

// The wait for the first request uses up a part of WriteTimeout, and the discard gets half of the rest.
func (a Idempotency[K, O, M]) testUploadAfterWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const work, want = 6 * time.Second, 8 * time.Second
		lock := a.By(a.Keys.Header("K"), a.Options.Locker(locktest.New(t)), a.Options.Replay(keep), a.WithoutFingerprint(),
			a.Options.Acquire(core.WithWait(time.Minute)))
		count := countRuns()
		service := a.Mount([]M{lock}, func(h Handling) error {
			time.Sleep(work)
			return count(h)
		})

		first := httptest.NewRequest(http.MethodPost, "/o/1", nil)
		first.Header.Set("K", "done")
		go service.ServeHTTP(httptest.NewRecorder(), first)
		synctest.Wait()

		if waited := timeReplay(t, service, 225*uploadPiece, 0); waited < want || waited > want+uploadInterval {
			t.Errorf("the replay came after %v, want the first piece after %v", waited, want)
		}
	})
}

// The client of timeReplay sends one piece in each interval.
const (
	uploadPiece       = 4 << 10
	uploadInterval    = 100 * time.Millisecond
	fixedWriteTimeout = 10 * time.Second
)

// timeReplay returns how long a client that reads while it uploads waits for its replay, behind a
// writer without Unwrap. Of its length bytes, it sends the first ones at once.
func timeReplay(t *testing.T, service http.Handler, length, first int) time.Duration {
	t.Helper()
	conn := dialInBubble(t, &http.Server{WriteTimeout: fixedWriteTimeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		service.ServeHTTP(struct{ http.ResponseWriter }{w}, r)
	})})

	var client sync.WaitGroup
	defer client.Wait()
	defer conn.Close()
	client.Go(func() {
		_, err := conn.Write(append([]byte(UploadHead("HTTP/1.1", length)), make([]byte, first)...))
		for sent := first; sent < length && err == nil; sent += uploadPiece {
			time.Sleep(uploadInterval)
			_, err = conn.Write(make([]byte, uploadPiece))
		}
	})

	began := time.Now()
	WantReplay(t, conn)
	return time.Since(began)
}
