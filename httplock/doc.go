// Package httplock locks net/http handlers by a key from the request. Two requests for the same
// order never run concurrently, on any instance that shares the backend.
//
//	locks, err := core.New(core.Redis(rdb), core.WithPrefix("shop:lock:"))
//	if err != nil {
//		log.Fatal(err)
//	}
//	core.SetDefault(locks) // or pass WithLocker(locks) to each middleware
//
//	mux.Handle("POST /orders/{order}/pay", auth(httplock.ByParam("order")(pay)))
//
// The key names the resource. It is "order:42" on every route with that parameter, so a payment
// excludes a cancellation. If the parameter is called "id", as in /users/{id} too, use
// Named("order", Param("id")). [WithPerRoute] locks one operation instead.
//
// Keys are text. If the handler or the database parses the id, use [Int] or [UUID], or 042 and 42
// get different locks.
//
// The lock stops concurrent duplicates only. After a success, [Idempotency] also replays the response
// to a retry with the same Idempotency-Key, and [WithCooldown] rejects a repetition for a while. See
// [Duplicate submissions].
//
// # Placement
//
// Wrap a route's handler inside the router, because path parameters are known only there. Put the
// lock inside recovery and authentication, so that unauthorized callers cannot take it, and inside
// timeouts, so that they end the wait. [Middleware order] has the details.
//
// Do not use this package through fiber's adaptor.HTTPMiddleware. It runs the handler after the
// middleware has returned, so nothing is locked. Use contrib/fiberlock.
//
// # In the handler
//
// The handler runs under the context of the lease, which [core.FromContext] returns. If the lock is
// lost, that context ends with the cause [core.ErrLost]. Pass it on to work that must stop then, and
// protect late writes with the lease's fencing token. A handler that writes nothing after losing its
// lock gets 503; a response that it did write is never replaced.
//
// The lock is released when the handler returns or panics, not when the client disconnects.
//
// Give the [http.Server] a ReadTimeout, so that a client cannot keep the lock by sending its body
// slowly. Without one, reads fail once the handler has waited 5s for a client that sends less than
// 240 bytes per second. That does not work behind [http.TimeoutHandler], or another middleware whose
// writer has no Unwrap method. A negative ReadTimeout turns the protection off.
//
// # Rejections
//
// A rejected request gets an application/problem+json response (RFC 9457), unless
// [WithErrorHandler] responds. Each of the following sections is a problem type, and its URL is the
// value of the "type" member.
//
// A client that leaves while it waits is logged with a bare 499, unless an outer lock has detached
// its request. So that an HTTP/1 server notices the disconnect, a body of known length up to
// [WithMaxBody] is read before the lock is taken. If it is not, as with "Expect: 100-continue", such
// a client stays in the queue until its wait ends.
//
// # Busy
//
// Status 409: another request for this resource is being handled. Retry after Retry-After.
//
// # Completed
//
// Status 409: a request with this key has already succeeded. The header X-Should-Retry: false stops
// generated clients that would repeat a 409.
//
// [WithCooldown] compares only the route and the key, so another user or amount also gets this
// response. Retry-After is the rest of the cooldown. With [WithReplay] there is no Retry-After: the
// first response could not be stored, for example because it was too large, and a retry will not get it.
//
// # Mismatch
//
// Status 422: this key was already used for a different request. Resend the original request
// unchanged, because it may be running or done. Use a new key only for new work.
//
// # Bad key
//
// Status 400: the value for the key is missing, empty, malformed, ambiguous or over 4 KB. If your own
// key function returned an error, that error is logged, at most every 10s.
//
// # Too large
//
// Status 413: the key or the fingerprint needs the body, and it is over the limit of [WithMaxBody].
//
// # Body timeout
//
// Status 408: the key or the fingerprint needs the body, and it did not arrive in time.
//
// # Unsupported media
//
// Status 415: the key cannot be read from a body of this type or encoding.
//
// # Unavailable
//
// Status 503 with Retry-After: the backend is unavailable or closed, too many requests are waiting,
// the server's own deadline ended the wait, or the lock was lost.
//
// # Internal
//
// Status 500, logged: a programming or configuration error, such as a missing Locker or a parameter
// that the route does not declare.
//
// [Duplicate submissions]: https://github.com/latchkit/latchkit/blob/main/docs/duplicates.md
// [Middleware order]: https://github.com/latchkit/latchkit/blob/main/docs/middleware-order.md
package httplock
