package httplock_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/httplock"
)

// A copy that fails on its first read has sent nothing, so the handler's 500 is the response.
func TestCooldown_CopyFailsBeforeFirstByte(t *testing.T) {
	var runs atomic.Int32
	handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		runs.Add(1)
		if _, err := io.Copy(w, iotest.ErrReader(io.ErrUnexpectedEOF)); err != nil {
			http.Error(w, "upstream failed", http.StatusInternalServerError)
		}
	})
	mux := http.NewServeMux()
	mux.Handle("POST /{order}", httplock.ByParam("order", httplock.WithLocker(locktest.New(t)), httplock.WithCooldown(time.Minute))(handler))
	server := httptest.NewServer(mux)
	defer server.Close()

	for try := range int32(2) {
		resp, err := server.Client().Post(server.URL+"/42", "", nil)
		if err != nil {
			t.Fatal(err)
		}
		io.Copy(io.Discard, resp.Body)
		resp.Body.Close()
		if resp.StatusCode != http.StatusInternalServerError || runs.Load() != try+1 {
			t.Errorf("try %d: status %d after %d runs", try, resp.StatusCode, runs.Load())
		}
	}
}
