package httplock

import (
	"net/http"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web"
)

// Option sets how the middleware behaves. Options panic over what no deployment could mean.
type Option func(*config)

type config struct {
	web.Settings
	keyFuncs
	skip      func(*http.Request) bool
	onError   func(http.ResponseWriter, *http.Request, error)
	isSuccess func(*http.Request, int) bool
}

// WithLocker sets what to lock with. Without it core.Default() is asked at each request; if there is none either, the
// request is answered 500.
func WithLocker(l core.Locker) Option {
	admit.RequireFunc("WithLocker", l)
	return func(c *config) { c.Locker = l }
}

// WithAcquire adds options to each Acquire, such as core.WithWait. It panics over one that is out of range; what the Locker's
// backend cannot do shows in the first request: 500.
func WithAcquire(opts ...core.Option) Option {
	admit.RequireOptions("WithAcquire", opts)
	return func(c *config) { c.Acquire = append(c.Acquire, opts...) }
}

// WithCooldown turns repetitions away as completed for d, up to 31 days, after a success; after anything else they run at once.
// Success is a final status of 2xx, or what WithSuccess says; a connection that was hijacked is none, nor is a request whose
// lock was lost. 0 means none.
//
// What is remembered is the operation, "METHOD pattern key", while the lock is the resource's: after a payment no second one
// runs, and a cancellation of the same order does. Where the pattern stands for a whole subtree, the path belongs to the
// operation. So does a prefix that was taken off before the router, as http.StripPrefix does: where clients may leave it out, they can
// pay once with it and once without. It costs a second key, and so a second round trip.
func WithCooldown(d time.Duration) Option {
	admit.RequireDuration("WithCooldown", d)
	return func(c *config) { c.Cooldown = d }
}

// WithReplay keeps the answer of a success for keep, 5 s to 31 days, and gives it to all who send the same request again, with
// the header Idempotency-Replayed. Another request under the same key is answered 422. After a failure the next one runs. The
// key has to name one submission of one user, such as Join(user, Header("Idempotency-Key")). 0 means none; a cooldown is then
// of no use.
//
// The handler works on when its client has gone, so of several locks this is the outermost: see WithDetached. The whole body is read
// before: see WithMaxBody. See docs/duplicates.md for what is kept, and for the three cases in which a request may run twice.
func WithReplay(keep time.Duration) Option {
	admit.RequireReplay(keep)
	return func(c *config) { c.Replay = keep }
}

// WithMaxReplay sets how large a body WithReplay keeps: 64 KiB unless set. A larger answer is given whole, and who asks again is
// told that the request is completed; so is everybody with 0, which keeps no answers at all.
func WithMaxReplay(n int) Option {
	admit.RequireBytes("WithMaxReplay", int64(n), 0)
	return func(c *config) { c.MaxReplay = n }
}

// WithDetached lets the handler work on when its client has gone. Its context then ends only when the lock is lost, at
// core.Locks.Close and at the request's own deadline, and what it writes to the client succeeds. Of several locks it belongs to the
// outermost: when the client has gone, the handler is not told any more that one further out is lost.
func WithDetached() Option { return func(c *config) { c.Detached = true } }

// WithSuccess has fn say whether a request has succeeded, by the final status of its answer (200 when the handler wrote
// nothing): for WithCooldown and WithReplay.
func WithSuccess(fn func(r *http.Request, status int) bool) Option {
	admit.RequireFunc("WithSuccess", fn)
	return func(c *config) { c.isSuccess = fn }
}

// WithRetryAfter sets what clients are told to wait when the key is busy or the backend away: 1 s unless set, rounded
// up to seconds, and for a busy key never beyond what is left of the holder's lease. 0 means the default. What is left
// of a cooldown, or of a quarantine of RedLock, is always told exactly.
func WithRetryAfter(d time.Duration) Option {
	admit.RequireDuration("WithRetryAfter", d)
	return func(c *config) { c.RetryAfter = d }
}

// WithPerRoute locks the operation instead of the resource: the key becomes "METHOD pattern key", with the method and the
// pattern of the route. A route that has no method, as all of chi's, is one operation whatever the client's method, and so is a
// whole subtree, such as "/orders/".
func WithPerRoute() Option { return func(c *config) { c.PerRoute = true } }

// WithMaxBody sets how many bytes of a body are read before the lock is asked for: 1 MiB unless set. A longer one is
// answered 413 where the key or WithReplay needs the body, and is left to the handler otherwise.
func WithMaxBody(n int64) Option {
	admit.RequireBytes("WithMaxBody", n, 1)
	return func(c *config) { c.MaxBody = n }
}

// WithSkipper lets requests for which skip is true pass without a lock.
func WithSkipper(skip func(*http.Request) bool) Option {
	admit.RequireFunc("WithSkipper", skip)
	return func(c *config) { c.skip = skip }
}

// WithAllowDegraded says whether a lock that could only be had without its store, by the fallback, is good enough: true
// unless set. With false such a request is answered 503.
func WithAllowDegraded(allow bool) Option {
	return func(c *config) { c.RefuseDegraded = !allow }
}

// WithErrorHandler has fn answer the requests that are turned away; err is a *Refusal. One for which fn writes nothing
// gets the usual answer.
func WithErrorHandler(fn func(w http.ResponseWriter, r *http.Request, err error)) Option {
	admit.RequireFunc("WithErrorHandler", fn)
	return func(c *config) { c.onError = fn }
}
