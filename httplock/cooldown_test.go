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
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

// In http.ServeMux a trailing slash matches a subtree.
func TestCooldown_AroundServeMux(t *testing.T) {
	orders, mux := http.NewServeMux(), http.NewServeMux()
	orders.Handle("POST /orders/pay", ok)
	orders.Handle("POST /orders/cancel", ok)
	lock := httplock.By(httplock.Query("order"), httplock.WithLocker(locktest.New(t)), httplock.WithCooldown(time.Minute))
	mux.Handle("/orders/", lock(orders))
	for _, c := range []struct {
		operation string
		status    int
	}{{"pay", 200}, {"cancel", 200}, {"pay", 409}} {
		if w := adaptertest.Post(mux, "/orders/"+c.operation+"?order=42", ""); w.Code != c.status {
			t.Errorf("%s: %d, want %d", c.operation, w.Code, c.status)
		}
	}
}

// A payment blocks neither a cancellation nor a refund, even if only the method or a stripped
// prefix differs.
func TestCooldown_PerOperation(t *testing.T) {
	pay := httplock.ByParam("order", httplock.WithCooldown(time.Minute), httplock.WithLocker(locktest.New(t)))(ok)
	orders := http.NewServeMux()
	orders.Handle("/{order}", pay)
	shop := http.NewServeMux()
	for _, prefix := range []string{"/payments", "/refunds"} {
		shop.Handle(prefix+"/", http.StripPrefix(prefix, orders))
	}
	for _, c := range []struct {
		method, path string
		status       int
	}{{"PUT", "/payments/42", 200}, {"DELETE", "/payments/42", 200}, {"PUT", "/refunds/42", 200}, {"PUT", "/payments/42", 409}} {
		w := httptest.NewRecorder()
		if shop.ServeHTTP(w, httptest.NewRequest(c.method, c.path, nil)); w.Code != c.status {
			t.Errorf("%s %s: %d, want %d", c.method, c.path, w.Code, c.status)
		}
	}
}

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
			t.Errorf("try %d: status %d after %d runs, want 500 after %d", try, resp.StatusCode, runs.Load(), try+1)
		}
	}
}
