package stacks_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gin-contrib/gzip"
	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/ginlock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

// ginUploads returns an upload route behind the middlewares.
func ginUploads(middlewares ...gin.HandlerFunc) adaptertest.UploadService {
	return func(locker core.Locker, work func()) http.Handler {
		lock := ginlock.By(ginlock.Header("K"), ginlock.WithLocker(locker), ginlock.WithReplay(time.Hour), ginlock.WithoutFingerprint())
		engine := gin.New()
		engine.Use(middlewares...)
		engine.POST("/o/1", lock, func(c *gin.Context) {
			work()
			c.String(http.StatusOK, "run 1")
		})
		return engine
	}
}

type embeddingGinWriter struct{ gin.ResponseWriter }

func TestGinUpload_BehindGzip(t *testing.T) {
	adaptertest.RunSlowUploads(t, ginUploads(gzip.Gzip(gzip.BestSpeed)))
}

func TestGinUpload_BehindStatusLogger(t *testing.T) {
	adaptertest.RunSlowUploads(t, ginUploads(func(c *gin.Context) { c.Writer = &embeddingGinWriter{c.Writer} }))
}

// readFunc is a request body.
type readFunc func([]byte) (int, error)

func (f readFunc) Read(p []byte) (int, error) { return f(p) }

// A timeout middleware returns while the upload is read, and gin reuses the context and its writer.
func TestGinUpload_RecycledContextIsNotTouched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, end := context.WithCancel(context.WithValue(t.Context(), http.ServerContextKey, &http.Server{WriteTimeout: 10 * time.Second}))
		defer end()

		var recycle func()
		other := httptest.NewRecorder()
		service := ginUploads(func(c *gin.Context) {
			pooled := &embeddingGinWriter{c.Writer}
			c.Writer = pooled
			recycle = func() {
				c.Abort()
				end()
				next, _ := gin.CreateTestContext(other)
				c.Request, pooled.ResponseWriter = httptest.NewRequest(http.MethodGet, "/other", nil), next.Writer
			}
		})(locktest.New(t), func() {})

		first := httptest.NewRequest(http.MethodPost, "/o/1", nil)
		first.Header.Set("K", "done")
		service.ServeHTTP(httptest.NewRecorder(), first)
		synctest.Wait()

		reads := 0
		retry := httptest.NewRequestWithContext(ctx, http.MethodPost, "/o/1", readFunc(func(p []byte) (int, error) {
			time.Sleep(2 * time.Second)
			if reads++; reads == 1 {
				recycle()
			} else if reads == 10 {
				return 0, http.ErrBodyReadAfterClose
			}
			return len(p), nil
		}))
		retry.Header, retry.ContentLength = first.Header, adaptertest.UploadSize
		service.ServeHTTP(httptest.NewRecorder(), retry)

		if reads == 0 || len(other.Header()) != 0 || other.Body.Len() != 0 {
			t.Errorf("after %d reads the other request has the header %v and the body %q, want some reads and neither", reads, other.Header(), other.Body)
		}
	})
}
