package echo5lock

import (
	"github.com/labstack/echo/v5"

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
	m.RequireSubmission("echo5lock", name)
	return m.wrap
}

// Lease returns the lease that the handler runs under, and reports whether there is one. Under
// several locks it returns the innermost.
func Lease(c *echo.Context) (*core.Lease, bool) {
	return core.FromContext(c.Request().Context())
}

type middleware struct {
	web.Settings
	keyFuncs
	skip      func(*echo.Context) bool
	onError   func(*echo.Context, error) error
	isSuccess func(*echo.Context, error) bool
}

func newMiddleware(key KeyFunc, opts []Option) *middleware {
	admit.RequireFunc("echo5lock.By", key)
	m := &middleware{Settings: web.DefaultsFor(key), keyFuncs: keyFuncs{key: key}}
	for _, o := range opts {
		o(m)
	}
	return m
}

func (m *middleware) wrap(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c *echo.Context) error {
		if m.skip != nil && m.skip(c) || !matches(c) {
			return next(c)
		}

		x := &exchange{middleware: m, c: c, next: next, outer: c.Request(), outerWriter: c.Response()}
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
}

// matches reports whether the request has matched a route or, in Pre, whether it will. echo also runs
// the middlewares for "not found" and "method not allowed", and a group has fallback routes of its
// own at and below its prefix.
func matches(c *echo.Context) bool {
	route := c.RouteInfo()
	if route.Name == "" && route.Path == "" {
		probe := c.Echo().NewContext(c.Request(), nil)
		c.Echo().Router().Route(probe)
		route = probe.RouteInfo()
	}

	isFallback := route.Name == echo.NotFoundRouteName || route.Name == echo.MethodNotAllowedRouteName
	return !isFallback && route.Method != echo.RouteNotFound
}

// refuse responds to a rejected request, or returns the error for it.
func (m *middleware) refuse(c *echo.Context, rejection *admit.Rejection) error {
	if m.WriteReplay(c.Response(), c.Request(), rejection) {
		return nil
	}

	refusal := httplock.RefusalOf(c.Request().Context(), rejection)
	if m.onError == nil {
		return httpError(c, refusal)
	}

	outerWriter := c.Response()
	rec := web.Watch(outerWriter)
	c.SetResponse(rec.Writer())
	err := m.onError(c, refusal)
	c.SetResponse(outerWriter)

	// Doing nothing must not send an empty 200, and returning the refusal must not send a 500.
	hasOwnError := err != nil && err != error(refusal)
	if hasOwnError || rec.HasResponded() {
		return err
	}
	return httpError(c, refusal)
}
