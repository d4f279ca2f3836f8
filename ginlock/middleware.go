package ginlock

import (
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
//
// In the handler, read the id with c.Param, or with ShouldBindUri into a separate struct. The body
// is not checked, so it can name an order that is not locked.
//
// By default a client that leaves cancels the handler's context, as it does without a lock; see
// [WithDetached].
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

	coversNoRoute bool // it also locks requests that match no route, which a proxy may serve
}

func newMiddleware(key KeyFunc, opts []Option) *middleware {
	admit.RequireFunc("ginlock.By", key)
	m := &middleware{Settings: web.DefaultsFor(key), keyFuncs: keyFuncs{key: key}}
	for _, o := range opts {
		o(m)
	}

	// The default fingerprint needs the body even if an outer middleware has bound it, or the key
	// function is about to.
	if m.Replay > 0 && m.Fingerprint == web.DefaultFingerprint {
		m.key = web.Prepared(m.key, bufferBody)
	}
	return m
}

func (m *middleware) handle(c *gin.Context) {
	r, returned := c.Request, false
	defer func() {
		if !returned {
			abortAfterPanic(c, r)
		}
	}()

	m.serve(c)
	returned = true
}

func (m *middleware) serve(c *gin.Context) {
	hasRoute := c.FullPath() != ""
	if !hasRoute && !m.coversNoRoute || m.skip != nil && m.skip(c) {
		return
	}

	if hasRoute {
		reportIfMisplaced(c)
	}
	if m.coversNoRoute {
		m.restoreNoRouteWriter(c)
	}

	x := &exchange{middleware: m, c: c, outer: c.Request, hasRoute: hasRoute}
	if rejection := m.Serve(c.Writer, c.Request, x); rejection != nil && !x.isRecycled() {
		m.refuse(c, rejection)
	}
}

// noRouteKey is the context key of a middleware's exchange for a request without a route.
type noRouteKey struct{ *middleware }

// restoreNoRouteWriter is for a NoRoute handler that forwards with Engine.HandleContext, which resets
// the writer and runs m again. The first run holds the key, so it has to see the response.
func (m *middleware) restoreNoRouteWriter(c *gin.Context) {
	first, _ := c.Request.Context().Value(noRouteKey{m}).(*exchange)
	if first != nil && first.c == c && first.writer.ResponseWriter == c.Writer {
		c.Writer = &first.writer
	}
}

// refuse responds to a rejected request. It also adds a server error to c.Errors, for logging.
func (m *middleware) refuse(c *gin.Context, rejection *admit.Rejection) {
	c.Abort()
	if m.WriteReplay(c.Writer, c.Request, rejection) {
		return
	}

	refusal := httplock.RefusalOf(c.Request.Context(), rejection)
	if m.onError != nil {
		c.Status(refusal.Status) // so that a handler that writes nothing does not send an empty 200
		m.onError(c, refusal)
		return
	}

	if refusal.Status >= http.StatusInternalServerError {
		_ = c.Error(refusal)
	}
	refusal.Write(c.Writer)
}
