package ginlock

import (
	"errors"
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web"
)

// By returns a middleware that runs the handler under the lock for the request's key. Requests with
// different keys run concurrently. A request whose key is held gets 409, or waits if [WithAcquire]
// has [core.WithWait].
//
// It panics if key is nil.
func By(key KeyFunc, opts ...Option) gin.HandlerFunc {
	return newMiddleware(key, opts).handle
}

// ByParam is By(Param(name), opts...). It locks a resource, so it panics if given [WithReplay],
// whose key must name a submission.
func ByParam(name string, opts ...Option) gin.HandlerFunc {
	m := newMiddleware(Param(name), opts)
	m.RequireSubmission("ginlock", name)
	return m.handle
}

// Lease returns the lease that the handler runs under, and reports whether there is one. Under
// several locks it returns the innermost.
func Lease(c *gin.Context) (*core.Lease, bool) {
	return core.FromContext(c.Request.Context())
}

type middleware struct {
	web.Settings
	keyFuncs
	skip      func(*gin.Context) bool
	onError   func(*gin.Context, error)
	isSuccess func(*gin.Context) bool
}

func newMiddleware(key KeyFunc, opts []Option) *middleware {
	admit.RequireFunc("ginlock.By", key)
	m := &middleware{Settings: web.Defaults(), keyFuncs: keyFuncs{key: key}}
	for _, o := range opts {
		o(m)
	}
	return m
}

func (m *middleware) handle(c *gin.Context) {
	if c.FullPath() == "" || m.skip != nil && m.skip(c) {
		return
	}
	if rejection := m.Serve(c.Writer, c.Request, &exchange{middleware: m, c: c}); rejection != nil {
		m.refuse(c, rejection)
	}
}

// exchange implements web.Exchange.
type exchange struct {
	*middleware
	c      *gin.Context
	writer writer
}

func (x *exchange) Route() string { return x.c.Request.Method + " " + x.c.FullPath() }

// Handle runs the handlers. An error that was added while no body was written is left to an error middleware, which has not
// answered yet.
func (x *exchange) Handle(o *web.Recorder, r *http.Request) (success bool, err error) {
	c, before := x.c, len(x.c.Errors)
	outer, within := c.Request, c.Writer
	x.writer = writer{within, o, o.Writer()}
	c.Request, c.Writer = r, &x.writer
	defer func() {
		web.CopyBack(outer, c.Request)
		c.Request = outer
		c.Writer = within
	}()
	c.Next()
	for _, e := range c.Errors[min(before, len(c.Errors)):] {
		err = errors.Join(err, e.Err) // c.Error takes a gin.Error further in for the whole
	}
	if c.Writer.Written() && !o.Answered() { // past the outcome, as by Engine.HandleContext: so it cannot be kept
		o.Unfinished()
		o.Begin(c.Writer.Status())
	}
	if err != nil {
		o.Unfinished()
	} else if status := c.Writer.Status(); status != http.StatusOK && !c.Writer.Written() {
		o.WriteHeader(status) // gin has noted it, and sends it at the end
	}
	if x.isSuccess != nil {
		return x.isSuccess(c), err
	}
	return web.Succeeded(c.Writer.Status()) && (err == nil || o.Answered()), err
}

// refuse answers the request. An error of the server's stands in c.Errors too, for logs.
func (m *middleware) refuse(c *gin.Context, v *admit.Rejection) {
	c.Abort()
	if web.Replay(c.Request.Context(), c.Writer, v) {
		return
	}
	refusal := httplock.RefusalOf(c.Request.Context(), v)
	if m.onError != nil {
		c.Status(refusal.Status) // a handler that writes nothing must not end as an empty 200
		m.onError(c, refusal)
		return
	}
	if refusal.Status >= http.StatusInternalServerError {
		_ = c.Error(refusal)
	}
	refusal.Write(c.Writer)
}
