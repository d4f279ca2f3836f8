package adaptertest

import (
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/latchkit/latchkit/httplock"
)

// Send has handler serve one request in memory, and returns the response.
func Send(handler http.Handler, method, target, body string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, httptest.NewRequest(method, target, strings.NewReader(body)))
	return w
}

// Post is Send for a POST request.
func Post(handler http.Handler, target, body string) *httptest.ResponseRecorder {
	return Send(handler, http.MethodPost, target, body)
}

// RecoverPanics is a middleware that responds 500 to a panic.
func RecoverPanics(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			if recover() != nil {
				w.WriteHeader(http.StatusInternalServerError)
			}
		}()
		next.ServeHTTP(w, r)
	})
}

// ServeHTTP runs the route's handler without the lock, and responds 500 to its error.
func (route Route) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := route.Handler(w, r); err != nil && r.Context().Err() == nil {
		w.WriteHeader(http.StatusInternalServerError)
	}
}

// NetHTTPKeys returns the key functions of httplock, with the router's own function for parameters.
func NetHTTPKeys(param func(name string) httplock.KeyFunc) Keys[httplock.KeyFunc] {
	return Keys[httplock.KeyFunc]{
		Param: param, Query: httplock.Query, Header: httplock.Header, Cookie: httplock.Cookie,
		Form: httplock.Form, JSON: httplock.JSON, BodyHash: httplock.BodyHash, Named: httplock.Named, Join: httplock.Join,
		Int: httplock.Int, UUID: httplock.UUID, JSONHash: httplock.JSONHash, Optional: httplock.Optional,
		Custom: func(key func(*http.Request) (string, error)) httplock.KeyFunc { return key },
	}
}

// NetHTTPOptions are the options of httplock.
var NetHTTPOptions = OptionSet[httplock.Option]{
	Locker: httplock.WithLocker, Acquire: httplock.WithAcquire, Cooldown: httplock.WithCooldown, RetryAfter: httplock.WithRetryAfter,
	Replay: httplock.WithReplay, MaxReplay: httplock.WithMaxReplay, Detached: httplock.WithDetached,
	PerRoute: httplock.WithPerRoute, MaxBody: httplock.WithMaxBody, AllowDegraded: httplock.WithAllowDegraded,
	Skipper: httplock.WithSkipper, ErrorHandler: httplock.WithErrorHandler,
	Success: func(ok func(int) bool) httplock.Option {
		return httplock.WithSuccess(func(_ *http.Request, status int) bool { return ok(status) })
	},
}
