package echo5lock

import (
	"time"

	"github.com/labstack/echo/v5"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web"
)

// Idempotency returns a middleware for the Idempotency-Key header. The first request with a key runs
// the handler. After a success, its retries get the same response for keep, 5s to 31 days. By default
// only a 2xx or 303 response is replayed, and after a failure a retry runs again.
//
// A request without the header passes, and so do GET, HEAD and OPTIONS. Otherwise the middleware is
// the same as
//
//	By(Join(user, Optional(Header("Idempotency-Key"))), WithReplay(keep))
//
// user returns the authenticated user, so that no user gets another's response. A request that has a
// key but no user gets 400, or passes if user is [Optional]. For a numeric id, return "" for 0, or
// reading the wrong type makes everyone one user.
//
// Install it after authentication, on single routes or once for all. On all routes, use [WithSkipper]
// to exempt those that return secrets, stream or take uploads. Authorization that comes after it is
// skipped by a replay, so a retry gets the stored response without it.
//
// It panics if user is nil or keep is out of range.
func Idempotency(user KeyFunc, keep time.Duration, opts ...Option) echo.MiddlewareFunc {
	m := newMiddleware(web.IdempotencyKey(user, Header), opts)
	m.SetIdempotency(keep)
	return m.wrap
}

// WithReplayHeader sets the name of the header that marks a replayed response with the value "true".
// The default is Idempotency-Replayed. It panics if name is not a valid header name.
func WithReplayHeader(name string) Option {
	admit.RequireToken("WithReplayHeader", name)
	return func(m *middleware) { m.ReplayHeader = name }
}
