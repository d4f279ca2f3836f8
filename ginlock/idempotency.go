package ginlock

import (
	"slices"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web"
)

// Idempotency returns a middleware for the Idempotency-Key header. The first request with a key runs
// the handler, and for keep, 5s to 31 days, its retries get the same response. A request without the
// header passes, and so do GET, HEAD and OPTIONS. Otherwise it is the same as
//
//	By(Join(user, Optional(Header("Idempotency-Key"))), WithReplay(keep))
//
// user returns the authenticated user, so that no user gets another's response. A request that has a
// key but no user gets 400, or passes if user is [Optional].
//
// Install it once for all routes, after authentication. Authorization that belongs to a route then
// runs after the replay, so a retry gets the stored response without it.
//
// Unlike [By], it also covers the engine's NoRoute handlers, such as a proxy. There a request without a
// usable key, or with a body that is too large for the fingerprint, passes instead of being rejected.
//
// It panics if user is nil or keep is out of range.
func Idempotency(user KeyFunc, keep time.Duration, opts ...Option) gin.HandlerFunc {
	opts = append(slices.Clip(opts), func(m *middleware) {
		m.SetIdempotency(keep)
		m.coversNoRoute = true
	})
	return By(web.IdempotencyKey(user, Header), opts...)
}

// Optional lets a request pass without a lock if the value of key is absent or empty. Your own
// function says so by returning "" and no error. An invalid or ambiguous value still gets 400, and so
// does a value in the wrong place, such as in the body for [Query]. The keys are those of key.
//
// A [Join] reads its optional parts first. If one is absent, the request passes and the other parts
// are not called. In [WithFingerprint] an absent value selects the default fingerprint.
//
// For a request that passes, the middleware does not turn sqllock.ErrMismatch or a lost lease into
// 422 or 503.
func Optional(key KeyFunc) KeyFunc { return web.Optional(key) }

// WithFailOpen runs the handler without the lock while the backend is down, so duplicates may run too.
// It logs that at most every 10s. Only an outage counts, as the [Redis guide] and the
// [PostgreSQL guide] define it: a request that meets a busy key, denied access, a wrong set-up or
// closed locks is rejected as usual. The option has no effect together with WithAllowDegraded(false),
// and a lease that is lost still ends the handler.
//
// While the backend hangs, each request first waits up to 2s for it. Package fallback avoids that
// delay.
//
// A request fails open only after its whole [core.WithWait], and is rejected if its deadline or wait
// ends before the outage is known. It has no lease, so [core.WithMaxHold] does not limit it.
//
// [Redis guide]: https://github.com/latchkit/latchkit/blob/main/docs/redis.md#what-counts-as-an-outage
// [PostgreSQL guide]: https://github.com/latchkit/latchkit/blob/main/docs/postgres.md#failures
func WithFailOpen() Option { return func(m *middleware) { m.EnableFailOpen() } }

// WithReplayHeader sets the name of the header that marks a replayed response with the value "true".
// The default is Idempotency-Replayed. It panics if name is not a valid header name.
func WithReplayHeader(name string) Option {
	admit.RequireToken("WithReplayHeader", name)
	return func(m *middleware) { m.ReplayHeader = name }
}
