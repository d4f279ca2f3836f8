package shop

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/latchkit/latchkit/httplock"
)

func TestNetHTTP_HeadStartsNoCooldown(t *testing.T) {
	withPods(t, func(t *testing.T) {
		mux, confirm := http.NewServeMux(), http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
		//docs:block docs/nethttp.md skipHead :=
		mux.Handle("GET /unskipped/{id}", httplock.ByParam("id", httplock.WithCooldown(time.Minute))(confirm))
		status := func(method, path string) int {
			resp := httptest.NewRecorder()
			mux.ServeHTTP(resp, httptest.NewRequestWithContext(t.Context(), method, path, nil))
			return resp.Code
		}

		wantEqual(t, "the scanner", status(http.MethodHead, "/confirm/7"), http.StatusOK)
		wantEqual(t, "the first click", status(http.MethodGet, "/confirm/7"), http.StatusOK)
		wantEqual(t, "the second click", status(http.MethodGet, "/confirm/7"), http.StatusConflict)

		wantEqual(t, "the scanner, without the skipper", status(http.MethodHead, "/unskipped/7"), http.StatusOK)
		wantEqual(t, "the first click, without the skipper", status(http.MethodGet, "/unskipped/7"), http.StatusConflict)
	})
}
