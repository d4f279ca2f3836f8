package httplock_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestReplay_BrokenFormParsedByOuterMiddleware(t *testing.T) {
	const part = "--b\r\nContent-Disposition: form-data; name=\"order\"\r\n\r\n42"
	for _, key := range []httplock.KeyFunc{httplock.Query("key"), httplock.Form("order"), httplock.BodyHash()} {
		r := httptest.NewRequest(http.MethodPost, "/?key=1", strings.NewReader(part))
		r.Header.Set("Content-Type", "multipart/form-data; boundary=b")
		r.FormValue("csrf")

		w := httptest.NewRecorder()
		httplock.By(key, httplock.WithLocker(locktest.New(t)), httplock.WithReplay(time.Hour))(ok).ServeHTTP(w, r)
		if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), "multipart form is incomplete") {
			t.Errorf("got %d %s, want 400 for an incomplete form", w.Code, w.Body)
		}
	}
}

// With WithMaxReplay(0) no response is stored, but a retry still does not run.
func TestReplay_WithMaxReplayZero(t *testing.T) {
	locks, runs := locktest.New(t), 0
	mux := http.NewServeMux()
	mux.Handle("POST /o/{key}", httplock.By(httplock.Param("key"), httplock.WithLocker(locks), httplock.WithReplay(time.Hour), httplock.WithMaxReplay(0))(
		http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { runs++; w.Header().Set("Location", "/secret") })))
	for _, status := range []int{http.StatusOK, http.StatusConflict} {
		if w := adaptertest.Post(mux, "/o/1", ""); w.Code != status || runs != 1 {
			t.Errorf("%d after %d runs, want %d", w.Code, runs, status)
		}
	}
	if info, err := locks.Inspect(context.Background(), "key:1"); err != nil || !info.Completed || info.Answer != 0 {
		t.Errorf("Inspect returned %+v, %v; want a completed key without a stored response", info, err)
	}
}

// wrapped is a typical middleware's writer. http.ResponseController finds its optional interfaces,
// but a type assertion does not.
type wrapped struct{ http.ResponseWriter }

func (w wrapped) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// disconnectedWriter is a connection whose client has left, so that Flush fails.
type disconnectedWriter struct{ http.ResponseWriter }

func (disconnectedWriter) FlushError() error { return errors.New("broken pipe") }

// The whole response is stored after a disconnect, also behind a wrapped writer.
func TestReplay_DisconnectBehindWrappedWriter(t *testing.T) {
	handler := httplock.By(httplock.Query("k"), httplock.WithLocker(locktest.New(t)), httplock.WithReplay(time.Minute))(
		http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			for _, row := range []string{"one, ", "two, ", "three"} {
				_, _ = io.WriteString(w, row)
				if err := http.NewResponseController(w).Flush(); err != nil {
					return
				}
			}
		}))
	handler.ServeHTTP(wrapped{disconnectedWriter{httptest.NewRecorder()}}, httptest.NewRequest(http.MethodPost, "/?k=1", nil))
	if again := adaptertest.Post(handler, "/?k=1", ""); again.Body.String() != "one, two, three" {
		t.Errorf("the retry got %q, want \"one, two, three\"", again.Body)
	}
}
