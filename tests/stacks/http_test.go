package stacks_test

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/go-chi/chi/v5/middleware"

	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

var httpFramework = framework{name: "http", stacks: []stack{
	{name: "plain", allClients: true, start: startHTTP()},
	{name: "gzip", start: startHTTP(middleware.Compress(1))},
	{name: "request ID and CORS", start: startHTTP(echoHeaders)},
	{name: "everything", allClients: true, start: startHTTP(echoHeaders, middleware.RequestSize(1<<10), middleware.Compress(1))},
	{name: "chi Timeout", timeout: deadlineOnly, start: startHTTP(chiTimeout)},
	{name: "TimeoutHandler", timeout: deadlineAndEarly, start: startHTTP(echoHeaders, timeoutHandler)},
}}

// echoHeaders stands for the request ID and CORS middlewares, which net/http does not have.
func echoHeaders(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Request-Id", r.Header.Get("X-Request-Id"))
		w.Header().Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
		w.Header().Add("Vary", "Origin")
		next.ServeHTTP(w, r)
	})
}

func chiTimeout(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { middleware.Timeout(timeoutOf(r))(next).ServeHTTP(w, r) })
}

func startHTTP(middlewares ...func(http.Handler) http.Handler) func(*testing.T, *service) string {
	return func(t *testing.T, s *service) string {
		handle := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			tr := s.work(r.Context(), r.URL.Path)
			saveSession(w, r)
			tr.style.respond(s, w, r)
		})

		mux := http.NewServeMux()
		key, locker := httplock.Param("id"), httplock.WithLocker(s.locks)
		mux.Handle("POST /unlocked/{id}", handle)
		mux.Handle("POST /cooldown/{id}", httplock.By(key, locker, httplock.WithCooldown(time.Hour))(handle))
		mux.Handle("POST /replay/{id}", httplock.By(key, locker, httplock.WithReplay(time.Hour))(handle))

		var handler http.Handler = mux
		for _, wrap := range slices.Backward(middlewares) {
			handler = wrap(handler)
		}
		return s.serve(t, adaptertest.RecoverPanics(handler))
	}
}
