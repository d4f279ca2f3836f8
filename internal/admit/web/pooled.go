package web

import (
	"net/http"
	"reflect"
	"strings"

	"github.com/latchkit/latchkit/internal/admit"
)

// gin and echo pool their contexts. A timeout middleware that runs the handler in a goroutine lets
// the framework reuse the context while the lock is still at work. The adapter must then leave it
// alone, or it would put one user's request and writer into another user's context.

// IsRecycled reports whether a pooled context that served r now serves another request. current
// returns the context's request, and is called only once r has ended.
func IsRecycled(r *http.Request, current func() *http.Request) bool {
	ctx := admit.RequestContext(r.Context())
	if ctx.Err() == nil {
		return false
	}

	now := current()
	if now == nil {
		return true
	}

	// A middleware that replaces the request keeps its URL, its context, or both.
	return now.URL != r.URL && admit.RequestContext(now.Context()).Done() != ctx.Done()
}

// HasTimedOutWithin reports whether the timeout that [HasTimeoutWithin] finds has given up on r. The
// framework may then reuse its context at any moment, so even reading it would be a data race.
func HasTimedOutWithin(framework string, w http.ResponseWriter, r *http.Request) bool {
	return admit.RequestContext(r.Context()).Err() != nil && HasTimeoutWithin(framework, w)
}

// HasTimeoutWithin reports whether w belongs to an [http.TimeoutHandler] that runs as a middleware of
// the framework with the given import path.
func HasTimeoutWithin(framework string, w http.ResponseWriter) bool {
	for ; w != nil; w = unwrap(w) {
		if reflect.TypeOf(w).String() != "*http.timeoutWriter" {
			continue
		}

		// net/http exports neither the type nor the writer inside it. Around the whole framework, a
		// TimeoutHandler wraps the server's writer, and the context stays with its request.
		inner := reflect.ValueOf(w).Elem().FieldByName("w")
		if inner.Kind() != reflect.Interface {
			return true
		}
		t := inner.Elem().Type()
		return t.Kind() == reflect.Pointer && strings.HasPrefix(t.Elem().PkgPath(), framework)
	}
	return false
}
