package httplock

import (
	"net/http"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web"
)

// By returns a middleware that runs the handler under the lock for the request's key. Requests with
// different keys run concurrently. A request whose key is held gets 409, or waits if [WithAcquire]
// has [core.WithWait].
//
// It panics if key is nil.
func By(key KeyFunc, opts ...Option) func(http.Handler) http.Handler {
	return newConfig(key, opts).wrap
}

// ByParam is By(Param(name), opts...). It locks a resource, so it panics if given [WithReplay],
// whose key must name a submission.
//
// On chi, use [URLParam], or an escaped id gets another lock.
//
// In the handler, read the id with r.PathValue, and leave it out of the struct for the body. The
// body is not checked, so it can name an order that is not locked.
//
// By default a client that leaves cancels the handler's context, as it does without a lock; see
// [WithDetached].
func ByParam(name string, opts ...Option) func(http.Handler) http.Handler {
	c := newConfig(Param(name), opts)
	c.RequireSubmission("httplock", name)
	return c.wrap
}

func newConfig(key KeyFunc, opts []Option) *config {
	admit.RequireFunc("httplock.By", key)
	c := &config{Settings: web.DefaultsFor(key), keyFuncs: keyFuncs{key: key}}
	for _, o := range opts {
		o(c)
	}
	return c
}

func (c *config) wrap(next http.Handler) http.Handler {
	admit.RequireFunc("httplock: the handler", next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c.skip != nil && c.skip(r) {
			next.ServeHTTP(w, r)
			return
		}

		if rejection := c.Serve(w, r, &exchange{config: c, next: next, outer: r}); rejection != nil {
			c.refuse(w, r, rejection)
		}
	})
}

// refuse responds to a rejected request.
func (c *config) refuse(w http.ResponseWriter, r *http.Request, rejection *admit.Rejection) {
	if c.WriteReplay(w, r, rejection) {
		return
	}

	refusal := RefusalOf(r.Context(), rejection)
	if c.onError == nil {
		refusal.Write(w)
		return
	}

	// An error handler that writes nothing must not send an empty 200.
	rec := web.Watch(w)
	c.onError(rec.Writer(), r, refusal)
	if !rec.HasResponded() {
		refusal.Write(w)
	}
}
