package web

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// TimeoutWithin reads private fields of net/http's writer, which a Go release may rename.
func TestTimeoutWithin_OnlyInsideTheFramework(t *testing.T) {
	// The package of the writer that the TimeoutHandler wraps stands for the framework.
	const inside, outside = "net/http/httptest", "github.com/labstack/echo"

	handler := http.TimeoutHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		replaced := r.WithContext(context.WithoutCancel(r.Context()))
		if got := TimeoutWithin(inside, w, replaced); got != r.Context() {
			t.Errorf("inside the framework: got %v, want the context of the TimeoutHandler", got)
		}
		if got := TimeoutWithin(outside, w, replaced); got != nil {
			t.Errorf("around the framework: got %v, want nil", got)
		}
	}), time.Hour, "")
	handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", nil))
}
