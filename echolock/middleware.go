package echolock

import (
	"github.com/labstack/echo/v4"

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
func By(key KeyFunc, opts ...Option) echo.MiddlewareFunc {
	return newMiddleware(key, opts).wrap
}

// ByParam is By(Param(name), opts...). It locks a resource, so it panics if given [WithReplay],
// whose key must name a submission.
//
// In the handler, read the id with c.Param, and leave it out of the struct for c.Bind. The body is
// not checked, so it can name an order that is not locked.
//
// Under the router's default settings, pass the result of c.Param to url.PathUnescape if and only if
// the request's URL.RawPath is set, or one id can get two locks.
//
// By default a client that leaves cancels the handler's context, as it does without a lock; see
// [WithDetached].
func ByParam(name string, opts ...Option) echo.MiddlewareFunc {
	m := newMiddleware(Param(name), opts)
	m.RequireSubmission("echolock", name)
	return m.wrap
}

// Lease returns the lease that the handler runs under, and reports whether there is one. Under
// several locks it returns the innermost.
func Lease(c echo.Context) (*core.Lease, bool) {
	return core.FromContext(c.Request().Context())
}

type middleware struct {
	web.Settings
	keyFuncs
	skip      func(echo.Context) bool
	onError   func(echo.Context, error) error
	isSuccess func(echo.Context, error) bool
	routes    routes
}

func newMiddleware(key KeyFunc, opts []Option) *middleware {
	admit.RequireFunc("echolock.By", key)
	m := &middleware{Settings: web.DefaultsFor(key), keyFuncs: keyFuncs{key: key}}
	for _, o := range opts {
		o(m)
	}
	return m
}

func (m *middleware) wrap(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		if m.skip != nil && m.skip(c) || !m.routes.match(c) {
			return next(c)
		}

		if timeout := timeoutOf(c); timeout != nil {
			return withOwnContext(timeout, c, func(own echo.Context) error { return m.serve(own, next) })
		}
		return m.serve(c, next)
	}
}

func (m *middleware) serve(c echo.Context, next echo.HandlerFunc) error {
	x := &exchange{middleware: m, c: c, next: next, outer: c.Request(), response: c.Response()}
	x.outerWriter = x.response.Writer

	rejection := m.Serve(x.outerWriter, x.outer, x)
	switch {
	case rejection == nil:
		return x.err
	case x.isRecycled():
		return httplock.RefusalOf(x.outer.Context(), rejection) // the timeout has responded
	default:
		return m.refuse(c, rejection)
	}
}

// refuse responds to a rejected request, or returns the error for it.
func (m *middleware) refuse(c echo.Context, rejection *admit.Rejection) error {
	if m.WriteReplay(c.Response(), c.Request(), rejection) {
		return nil
	}

	refusal := httplock.RefusalOf(c.Request().Context(), rejection)
	if m.onError == nil {
		return httpError(c, refusal)
	}

	response := c.Response()
	outerWriter, rec := response.Writer, web.Watch(response.Writer)
	response.Writer = rec.Writer()
	err := m.onError(c, refusal)
	response.Writer = outerWriter

	// Doing nothing must not send an empty 200, and returning the refusal must not send a 500.
	hasOwnError := err != nil && err != error(refusal)
	if hasOwnError || rec.HasResponded() {
		return err
	}
	return httpError(c, refusal)
}
