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
func ByParam(name string, opts ...Option) func(http.Handler) http.Handler {
	c := newConfig(Param(name), opts)
	c.RequireSubmission("httplock", name)
	return c.wrap
}

func newConfig(key KeyFunc, opts []Option) *config {
	admit.RequireFunc("httplock.By", key)
	c := &config{Settings: web.Defaults(), keyFuncs: keyFuncs{key: key}}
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
		if rejection := c.Serve(w, r, &exchange{c, next, r}); rejection != nil {
			c.refuse(w, r, rejection)
		}
	})
}

// exchange implements web.Exchange.
type exchange struct {
	*config
	next  http.Handler
	outer *http.Request
}

func (x *exchange) Route() string { return x.outer.Pattern }

// Handle runs the handler.
func (x *exchange) Handle(o *web.Recorder, r *http.Request) (success bool, err error) {
	defer web.CopyBack(x.outer, r)
	x.next.ServeHTTP(o.Writer(), r)
	if x.isSuccess != nil {
		return x.isSuccess(r, o.Status()), nil
	}
	return web.Succeeded(o.Status()), nil
}

// refuse answers the request. A handler of the user's that writes nothing must not end as an empty 200.
func (c *config) refuse(w http.ResponseWriter, r *http.Request, v *admit.Rejection) {
	if web.Replay(r.Context(), w, v) {
		return
	}
	refusal := RefusalOf(r.Context(), v)
	if c.onError == nil {
		refusal.Write(w)
		return
	}
	o := web.Watch(w)
	c.onError(o.Writer(), r, refusal)
	if !o.Answered() {
		refusal.Write(w)
	}
}
