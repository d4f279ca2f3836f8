package echolock

import (
	"errors"
	"net/http"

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
	m := &middleware{Settings: web.Defaults(), keyFuncs: keyFuncs{key: key}}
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
		x := &exchange{middleware: m, c: c, next: next}
		if rejection := m.Serve(c.Response().Writer, c.Request(), x); rejection != nil {
			return m.refuse(c, rejection)
		}
		return x.err
	}
}

// exchange implements web.Exchange.
type exchange struct {
	*middleware
	c    echo.Context
	next echo.HandlerFunc
	err  error // the handler's
}

func (x *exchange) Route() string {
	if x.c.Path() == "" {
		return ""
	}
	return x.c.Request().Method + " " + x.c.Path()
}

// Handle runs the handler. An error that counts as a success is answered here, so that it can be kept.
func (x *exchange) Handle(o *web.Recorder, r *http.Request) (success bool, err error) {
	c, outer, response := x.c, x.c.Request(), x.c.Response()
	within := response.Writer
	c.SetRequest(r)
	response.Writer = o.Writer()
	defer func() {
		web.CopyBack(outer, c.Request())
		c.SetRequest(outer)
		response.Writer = within
	}()
	x.err = x.next(c)
	if x.isSuccess == nil {
		return x.err == nil && web.Succeeded(o.Status()), x.err
	}
	brokenOff := !o.Answered() && x.err != nil && errors.Is(x.err, r.Context().Err())
	success = x.isSuccess(c, x.err) && !brokenOff && admit.Loss(r.Context(), x.err) == nil
	if success && x.err != nil {
		c.Error(x.err)
	}
	return success, x.err
}

// refuse answers the request. A handler of the user's that neither answers nor returns an error must not end as an empty
// 200, nor one that hands the refusal back as a 500.
func (m *middleware) refuse(c echo.Context, v *admit.Rejection) error {
	if web.Replay(c.Request().Context(), c.Response(), v) {
		return nil
	}
	refusal := httplock.RefusalOf(c.Request().Context(), v)
	if m.onError != nil {
		response := c.Response()
		within, o := response.Writer, web.Watch(response.Writer)
		response.Writer = o.Writer()
		err := m.onError(c, refusal)
		response.Writer = within
		if err != nil && err != error(refusal) || o.Answered() {
			return err
		}
	}
	return httpError(c, refusal)
}
