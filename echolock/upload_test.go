package echolock_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/echolock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
	"github.com/latchkit/latchkit/internal/testutil/testwait"
)

// writerOverInterface and writerOverResponse embed echo's Response, whose Unwrap leads back to them.
type (
	writerOverInterface struct {
		http.ResponseWriter
		next http.ResponseWriter
	}
	writerOverResponse struct {
		*echo.Response
		next http.ResponseWriter
	}
)

func (w *writerOverInterface) Header() http.Header         { return w.next.Header() }
func (w *writerOverInterface) WriteHeader(status int)      { w.next.WriteHeader(status) }
func (w *writerOverInterface) Write(b []byte) (int, error) { return w.next.Write(b) }

func (w *writerOverResponse) Header() http.Header         { return w.next.Header() }
func (w *writerOverResponse) WriteHeader(status int)      { w.next.WriteHeader(status) }
func (w *writerOverResponse) Write(b []byte) (int, error) { return w.next.Write(b) }

func TestReplay_UploadBehindWriterThatEmbedsTheResponse(t *testing.T) {
	for name, wrap := range map[string]func(*echo.Response) http.ResponseWriter{
		"as an interface": func(r *echo.Response) http.ResponseWriter { return &writerOverInterface{r, r.Writer} },
		"as a pointer":    func(r *echo.Response) http.ResponseWriter { return &writerOverResponse{r, r.Writer} },
	} {
		t.Run(name, func(t *testing.T) {
			locks := locktest.New(t)
			e := echo.New()
			e.Use(func(next echo.HandlerFunc) echo.HandlerFunc {
				return func(c echo.Context) error {
					c.Response().Writer = wrap(c.Response())
					return next(c)
				}
			})
			e.POST("/o/:key", func(c echo.Context) error { return c.String(http.StatusOK, "run 1") },
				echolock.By(echolock.Param("key"), echolock.WithLocker(locks), echolock.WithReplay(time.Hour), echolock.WithoutFingerprint()))

			adaptertest.Post(e, "/o/1", "")
			testwait.Until(t, "the response to be stored", func() bool { return len(locks.Leases()) == 0 })

			server := httptest.NewUnstartedServer(e)
			server.Config.WriteTimeout = time.Minute
			server.Start()
			defer server.Close()

			head := adaptertest.UploadHead("HTTP/1.1", adaptertest.UploadSize)
			adaptertest.WantReplay(t, adaptertest.SendUpload(t, server.Listener.Addr().String(), head, adaptertest.UploadSize))
		})
	}
}
