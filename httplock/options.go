package httplock

import (
	"net/http"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web"
)

// Option configures the middleware. Options panic on invalid values.
type Option func(*config)

type config struct {
	web.Settings
	keyFuncs
	skip      func(*http.Request) bool
	onError   func(http.ResponseWriter, *http.Request, error)
	isSuccess func(*http.Request, int) bool
}

// WithLocker sets the Locker. Without it, [core.Default] is looked up for each request; if that is
// nil too, the response is 500.
func WithLocker(l core.Locker) Option {
	admit.RequireFunc("WithLocker", l)
	return func(c *config) { c.Locker = l }
}

// WithAcquire adds options to each Acquire, such as [core.WithWait]. It panics if one is out of
// range. An option that the Locker's backend does not support makes each request fail with 500.
func WithAcquire(opts ...core.Option) Option {
	admit.RequireOptions("WithAcquire", opts)
	return func(c *config) { c.Acquire = append(c.Acquire, opts...) }
}

// WithCooldown rejects duplicates as completed for d, at most 31 days, after a success. After a
// failure the next request runs at once. 0 disables it. A success is a 2xx or 303 response, or what
// [WithSuccess] accepts. A request whose lock was lost starts no cooldown.
//
// A cooldown compares only the route and the key, so another user or amount is also rejected as
// completed. For requests that may repeat, such as partial refunds, use [Idempotency] and a lock
// without a cooldown.
//
// The cooldown belongs to the operation, "METHOD pattern key", and the lock to the resource: after
// a payment, an order can be cancelled but not paid again. That costs a second key, and so a second
// round trip. [core.WithWait] applies to each of the two keys, so a request may wait twice as long.
func WithCooldown(d time.Duration) Option {
	admit.RequireDuration("WithCooldown", d)
	return func(c *config) { c.Cooldown = d }
}

// WithReplay stores a successful response for keep, 5s to 31 days, and replays it to retries with
// the header Idempotency-Replayed. A different request with the same key gets 422. After a failure
// the next request runs. The key must name one submission of one user, such as Join(user,
// Header("Idempotency-Key")). 0 disables it; any other value overrides [WithCooldown].
//
// It implies [WithDetached], so make it the outermost lock. Requests are compared by method, path,
// query and body; see [WithFingerprint], [WithoutFingerprint] and [WithMaxBody].
// [Duplicate submissions] says what is stored, when a retry is rejected as completed instead, and
// when a request can still run twice.
//
// [Duplicate submissions]: https://github.com/latchkit/latchkit/blob/main/docs/duplicates.md
func WithReplay(keep time.Duration) Option {
	admit.RequireReplay(keep)
	return func(c *config) { c.Replay = keep }
}

// WithMaxReplay sets the largest body that [WithReplay] stores; the default is 64 KiB. A larger
// response is sent in full, and a retry is told that the request is completed. With 0 no response is
// stored. An outer [Idempotency] still stores the response, unless its [WithSkipper] exempts the
// route.
func WithMaxReplay(n int) Option {
	admit.RequireBytes("WithMaxReplay", int64(n), 0)
	return func(c *config) { c.MaxReplay = n }
}

// WithDetached lets the handler continue after its client has left. Its writes then succeed, and
// its context ends only when the lock is lost, after [core.WithMaxHold], at [core.Locks.Close] or at
// a deadline that the server set.
//
// Use it on the outermost lock that every request takes: [Idempotency] and [Optional] do not detach
// a request without a key. Once the client has left, the handler no longer learns that an undetached
// outer lock was lost.
func WithDetached() Option { return func(c *config) { c.Detached = true } }

// WithSuccess replaces the rule for what counts as a success in [WithCooldown] and [WithReplay]. fn
// gets the final status, which is 200 if the handler wrote nothing. It cannot make a success of an
// inner lock's rejection, or of a handler that wrote nothing after its context ended.
//
// Do not accept a failure under a cooldown, because clients take "completed" for a success. The same
// holds in an RPC stream and under WithMaxReplay(0). Your function must also accept every real success.
func WithSuccess(fn func(r *http.Request, status int) bool) Option {
	admit.RequireFunc("WithSuccess", fn)
	return func(c *config) { c.isSuccess = fn }
}

// WithRetryAfter sets the Retry-After for a busy key or an unavailable backend; the default, and 0,
// mean 1s. It is rounded up to seconds, and for a busy key it never exceeds the rest of the
// holder's lease. The rest of a cooldown or of a RedLock quarantine is always reported as it is.
func WithRetryAfter(d time.Duration) Option {
	admit.RequireDuration("WithRetryAfter", d)
	return func(c *config) { c.RetryAfter = d }
}

// WithPerRoute locks the operation instead of the resource: the key becomes "METHOD pattern key". A
// route without a method, like all of chi's, is one operation for all methods. A subtree such as
// "/orders/" is one operation too.
func WithPerRoute() Option { return func(c *config) { c.PerRoute = true } }

// WithMaxBody sets the size limit of a body that is buffered before the lock is taken; the default
// is 1 MiB. A larger body gets 413 if the key or the fingerprint needs it, and is otherwise left to
// the handler. Buffered bodies share one budget; see [SetBodyBudget].
func WithMaxBody(n int64) Option {
	admit.RequireBytes("WithMaxBody", n, 1)
	return func(c *config) { c.MaxBody = n }
}

// WithSkipper lets requests for which skip returns true pass without a lock. Around a mux or a chi
// router, the route is not known yet and r.Pattern is empty, so compare r.URL.Path.
func WithSkipper(skip func(*http.Request) bool) Option {
	admit.RequireFunc("WithSkipper", skip)
	return func(c *config) { c.skip = skip }
}

// WithAllowDegraded sets whether a lock that a fallback granted without the backend is accepted;
// the default is true. With false such a request gets 503.
func WithAllowDegraded(allow bool) Option {
	return func(c *config) { c.RefuseDegraded = !allow }
}

// WithFailOpen runs the handler without the lock while the backend is down, so duplicates may run too.
// It logs that at most every 10s. Only an outage counts: a request that meets a busy key, denied access,
// a wrong set-up or closed locks is rejected as usual. The option has no effect together with
// WithAllowDegraded(false), and a lease that is lost still ends the handler.
//
// While the backend hangs, a request first waits up to 2s in each lock middleware. Package fallback
// avoids that delay. [Failing open] says what counts as an outage.
//
// [Failing open]: https://github.com/latchkit/latchkit/blob/main/docs/duplicates.md#failing-open
func WithFailOpen() Option { return func(c *config) { c.EnableFailOpen() } }

// WithErrorHandler lets fn respond to rejected requests; err is a [*Refusal]. If fn writes nothing,
// the default response is sent.
//
// An enclosing lock takes a 2xx response of fn for a success, such as the acknowledgement of a
// duplicate. If it reports a failure, call [MarkFailed].
func WithErrorHandler(fn func(w http.ResponseWriter, r *http.Request, err error)) Option {
	admit.RequireFunc("WithErrorHandler", fn)
	return func(c *config) { c.onError = fn }
}
