package echo5lock

import (
	"errors"
	"net/http"
	"strings"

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
	m := &middleware{Settings: web.Defaults(), keyFuncs: keyFuncs{key: key}}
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
		x := &exchange{middleware: m, c: c, next: next}
		if rejection := m.Serve(c.Response(), c.Request(), x); rejection != nil {
			return m.refuse(c, rejection)
		}
		return x.err
	}
}

// matches tells whether the request has found a route, or, before the routing (in Pre), whether it will. Echo runs the
// middlewares also for "not found" and "method not allowed", and a group answers at and below its prefix by routes of its own.
func matches(c *echo.Context) bool {
	route := c.RouteInfo()
	if route.Name == "" && route.Path == "" {
		probe := c.Echo().NewContext(c.Request(), nil)
		c.Echo().Router().Route(probe)
		route = probe.RouteInfo()
	}
	return route.Name != echo.NotFoundRouteName && route.Name != echo.MethodNotAllowedRouteName && route.Method != echo.RouteNotFound
}

// exchange implements web.Exchange.
type exchange struct {
	*middleware
	c    *echo.Context
	next echo.HandlerFunc
	err  error // the handler's
}

// Route takes the method from the route: that of the request may be any, as the client likes.
func (x *exchange) Route() string {
	path, method := x.c.Path(), x.c.RouteInfo().Method
	switch {
	case path == "":
		return ""
	case method == echo.RouteAny:
		return "ANY " + strings.TrimSuffix(path, "/") // no subtree, as it would be with http.ServeMux
	}
	return method + " " + path
}

// Handle runs the handler. An error that counts as a success is answered here, so that it can be kept.
func (x *exchange) Handle(o *web.Recorder, r *http.Request) (success bool, err error) {
	c, request, response := x.c, x.c.Request(), x.c.Response()
	c.SetRequest(r)
	c.SetResponse(o.Writer())
	defer func() {
		web.CopyBack(request, c.Request())
		c.SetRequest(request)
		c.SetResponse(response)
	}()
	x.err = x.next(c)
	if x.isSuccess == nil {
		return x.err == nil && web.Succeeded(o.Status()), x.err
	}
	brokenOff := !o.Answered() && x.err != nil && errors.Is(x.err, r.Context().Err())
	success = x.isSuccess(c, x.err) && !brokenOff && admit.Loss(r.Context(), x.err) == nil
	if success && x.err != nil {
		c.Echo().HTTPErrorHandler(c, x.err)
	}
	return success, x.err
}

// refuse answers the request. A handler of the user's that neither answers nor returns an error must not end as an empty
// 200, nor one that hands the refusal back as a 500.
func (m *middleware) refuse(c *echo.Context, v *admit.Rejection) error {
	if web.Replay(c.Request().Context(), c.Response(), v) {
		return nil
	}
	refusal := httplock.RefusalOf(c.Request().Context(), v)
	if m.onError != nil {
		response := c.Response()
		o := web.Watch(response)
		c.SetResponse(o.Writer())
		err := m.onError(c, refusal)
		c.SetResponse(response)
		if err != nil && err != error(refusal) || o.Answered() {
			return err
		}
	}
	return httpError(c, refusal)
}
