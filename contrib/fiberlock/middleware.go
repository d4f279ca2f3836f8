package fiberlock

import (
	"github.com/gofiber/fiber/v3"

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
func By(key KeyFunc, opts ...Option) fiber.Handler {
	return newMiddleware(key, opts).handle
}

// ByParam is By(Param(name), opts...). It locks a resource, so it panics if given [WithReplay],
// whose key must name a submission.
//
// In the handler, read the id with c.Params, and leave it out of the struct for the body. The body
// is not checked, so it can name an order that is not locked.
//
// Unless the app has UnescapePath, always pass the result of c.Params to url.PathUnescape, or one id
// can get two locks.
func ByParam(name string, opts ...Option) fiber.Handler {
	m := newMiddleware(Param(name), opts)
	m.RequireSubmission("fiberlock", name)
	return m.handle
}

// Lease returns the lease that the handler runs under, and reports whether there is one. Under
// several locks it returns the innermost.
func Lease(c fiber.Ctx) (*core.Lease, bool) {
	return core.FromContext(c.Context())
}

type middleware struct {
	web.Settings
	key         KeyFunc
	fingerprint KeyFunc // nil without WithFingerprint
	skip        func(fiber.Ctx) bool
	onError     func(fiber.Ctx, error) error
	isSuccess   func(fiber.Ctx, error) bool
}

func newMiddleware(key KeyFunc, opts []Option) *middleware {
	admit.RequireFunc("fiberlock.By", key)
	m := &middleware{Settings: web.DefaultsFor(key), key: key}
	for _, o := range opts {
		o(m)
	}
	return m
}

func (m *middleware) handle(c fiber.Ctx) error {
	if m.skip != nil && m.skip(c) {
		return c.Next()
	}

	target := findTarget(c)
	if target.kind == noTarget {
		return c.Next()
	}

	x := newExchange(m, c, target)
	rejection := m.Serve(&x.writer, x.request.Request, x)
	switch {
	case rejection == nil:
		return x.err
	case x.request.needsEndpoint:
		x.request.restoreStream()
		return c.Next() // the key is a path parameter, and no route matches
	case x.hasTimedOut():
		return httplock.RefusalOf(x.request.Context(), rejection) // the timeout has responded
	default:
		return x.refuse(rejection)
	}
}

// refuse responds to a rejected request.
func (x *exchange) refuse(rejection *admit.Rejection) error {
	c, w := x.c, &responseWriter{c: x.c}
	c.Response().ResetBody() // a handler whose lease was lost may have begun one
	if c.Request().IsBodyStream() && c.HasBody() {
		c.Response().SetConnectionClose() // fasthttp would take the unread body for the next request
	}

	if x.WriteReplay(w, x.request.Request, rejection) {
		return nil
	}

	refusal := httplock.RefusalOf(x.request.Context(), rejection)
	if x.onError != nil {
		c.Status(refusal.Status)
		err := x.onError(c, refusal)

		// Doing nothing must not send an empty response, and returning the refusal must not send a 500.
		hasOwnError := err != nil && err != error(refusal) //nolint:errorlint // a wrapped one is the user's own
		hasResponded := c.Response().StatusCode() != refusal.Status || hasBody(c.Response())
		if hasOwnError {
			return err
		}
		if hasResponded {
			return nil
		}
	}

	refusal.Write(&responseWriter{c: c})
	return nil
}
