package web

import (
	"context"
	"net/http"
	"reflect"
	"strings"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web/internal/reqbody"
	"github.com/latchkit/latchkit/internal/admit/web/internal/response"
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

// HasTimedOutWithin reports whether the timeout that [TimeoutWithin] finds may have given up on r. The
// framework may then reuse its context at any moment, so even reading it would be a data race.
func HasTimedOutWithin(framework string, w http.ResponseWriter, r *http.Request) bool {
	return admit.RequestContext(r.Context()).Err() != nil && TimeoutWithin(framework, w, r) != nil
}

// TimeoutWithin returns the context of the [http.TimeoutHandler] that w belongs to, if that runs as a
// middleware of the framework with the given import path, and otherwise nil. The context of r may end
// earlier or later, because other middlewares may have replaced it.
func TimeoutWithin(framework string, w http.ResponseWriter, r *http.Request) context.Context {
	for depth := 0; w != nil && depth < reqbody.MaxWrappers; w, depth = response.Unwrap(w), depth+1 {
		// net/http exports neither the type nor its fields.
		if reflect.TypeOf(w).String() != "*http.timeoutWriter" {
			continue
		}
		writer := reflect.ValueOf(w).Elem()

		// Around the whole framework, a TimeoutHandler wraps the server's writer, and the context stays
		// with its request.
		if inner := writer.FieldByName("w"); inner.Kind() == reflect.Interface {
			t := inner.Elem().Type()
			if t.Kind() != reflect.Pointer || !strings.HasPrefix(t.Elem().PkgPath(), framework) {
				return nil
			}
		}

		if request := writer.FieldByName("req"); request.IsValid() && request.Type() == reflect.TypeOf(r) {
			return (*http.Request)(request.UnsafePointer()).Context()
		}
		return r.Context()
	}
	return nil
}
