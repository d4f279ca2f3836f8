// Package ginlock locks gin handlers by a key from the request. Two requests for the same order
// never run concurrently, on any instance that shares the backend.
//
//	locks, err := core.New(core.Redis(rdb), core.WithPrefix("shop:lock:"))
//	if err != nil {
//		log.Fatal(err)
//	}
//	core.SetDefault(locks) // or pass WithLocker(locks) to each middleware
//
//	r.POST("/orders/:order/pay", auth, ginlock.ByParam("order"), pay)
//
// The key names the resource. It is "order:42" on every route with that parameter, so a payment
// excludes a cancellation. If the parameter is called "id", as in /users/:id too, use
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
// Use the middleware on the engine, a group or a route. Put it after recovery and authentication,
// so that unauthorized callers cannot take the lock, and after timeouts, so that they end the wait.
// A request that matches no route passes through, except that [Idempotency] covers the handlers of
// NoRoute. [Middleware order] has the details.
//
// The lock covers only the handlers that follow it in gin's chain. If none does, as in oapi-codegen's
// Middlewares, it logs an error once for the route. If a panic passes through it while handlers remain,
// it aborts the request, with 500 unless the recovery sets another status.
//
// # In the handler
//
// c.Request carries the context of the lease, which [Lease] returns. If the lock is lost, that
// context ends with the cause [core.ErrLost]. Pass c.Request.Context() on, not c: gin's c ends with
// it only if the engine has ContextWithFallback. After a locked request, the outer one is
// restored.
//
// The lock is released when the handler returns or panics, not when the client disconnects. Set the
// server's ReadTimeout, or a client can keep the lock by sending its body slowly. The protection
// that package [httplock] describes does not work behind gin-contrib/gzip, gin-contrib/timeout or
// another middleware whose writer has no Unwrap method.
//
// # Rejections
//
// A rejected request is aborted and gets an application/problem+json response with one of the types
// that package [httplock] lists. A 5xx is also added to c.Errors as a [*httplock.Refusal], for
// logging, so an error middleware should respond only if c.Writer.Written() is false and
// c.Writer.Size() is not positive. [WithErrorHandler] replaces all of this.
//
// A handler that writes nothing gets 503 if its lease was lost, and 422 if it passes
// sqllock.ErrMismatch to c.Error.
//
// [Duplicate submissions]: https://github.com/latchkit/latchkit/blob/main/docs/duplicates.md
// [Middleware order]: https://github.com/latchkit/latchkit/blob/main/docs/middleware-order.md
package ginlock
