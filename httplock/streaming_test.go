package httplock_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/httplock"
)

// http.ResponseController must still reach the real writer.
func TestStreaming_ResponseController(t *testing.T) {
	handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		controller := http.NewResponseController(w)
		if err := controller.SetWriteDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Errorf("SetWriteDeadline: %v", err)
		}
		if err := controller.EnableFullDuplex(); err != nil {
			t.Errorf("EnableFullDuplex: %v", err)
		}
		if _, hijacks := w.(http.Hijacker); !hijacks {
			t.Error("HTTP/1.1 can be hijacked")
		}
	})
	mux := http.NewServeMux()
	mux.Handle("/o/{id}", httplock.ByParam("id", httplock.WithLocker(locktest.New(t)), httplock.WithCooldown(time.Minute))(handler))
	server := httptest.NewServer(mux)
	defer server.Close()
	for _, status := range []int{http.StatusOK, http.StatusConflict} {
		res, err := server.Client().Post(server.URL+"/o/1", "", strings.NewReader(""))
		if err != nil {
			t.Fatal(err)
		}
		_ = res.Body.Close()
		if res.StatusCode != status {
			t.Errorf("%d, want %d", res.StatusCode, status)
		}
	}
}

// bufferingWriter is a middleware's writer that sends everything at the end, as one that makes an ETag does.
type bufferingWriter struct {
	http.ResponseWriter
	body strings.Builder
}

func (b *bufferingWriter) Write(text []byte) (int, error) { return b.body.Write(text) }
func (b *bufferingWriter) Unwrap() http.ResponseWriter    { return b.ResponseWriter }

func TestStreaming_FlushBehindBufferingWriter(t *testing.T) {
	w := httptest.NewRecorder()
	handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if _, flushes := w.(http.Flusher); flushes {
			t.Error("it looks as if it could flush")
		}
	})
	r := httptest.NewRequest("POST", "/?order=42", nil)
	httplock.By(httplock.Query("order"), httplock.WithLocker(locktest.New(t)))(handler).ServeHTTP(&bufferingWriter{ResponseWriter: w}, r)
}
