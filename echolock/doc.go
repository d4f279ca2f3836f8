// Package echolock locks echo v4 handlers by a key from the request. Two requests for the same
// order never run concurrently, on any instance that shares the backend.
//
//	locks, err := core.New(core.Redis(rdb), core.WithPrefix("shop:lock:"))
//	if err != nil {
//		log.Fatal(err)
//	}
//	core.SetDefault(locks) // or pass WithLocker(locks) to each middleware
//
//	e.POST("/orders/:order/pay", pay, auth, echolock.ByParam("order"))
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
// Use the middleware on a route, a group or the instance. Put it after recovery and authentication,
// so that unauthorized callers cannot take the lock, and after timeouts, so that they end the wait.
// A request that matches no route passes through. [Middleware order] has the details.
//
// In Pre there is no route yet, so only keys that need no path parameter work. Put the lock after
// any middleware that rewrites the path.
//
// # In the handler
//
// c.Request() carries the context of the lease, which [Lease] returns. If the lock is lost, that
// context ends with the cause [core.ErrLost]. After a locked request, the outer one is
// restored.
//
// The lock is released when the handler returns or panics, not when the client disconnects. Set the
// server's ReadTimeout, or a client may keep the lock by sending its body slowly. The protection
// that package [httplock] describes does not work behind a middleware whose writer has no Unwrap
// method.
//
// # Rejections
//
// A rejected request returns an *echo.HTTPError that wraps the [*httplock.Refusal], and Retry-After
// is set. A custom error handler finds the usual code and message in it. echo's default handler
// responds with application/problem+json and one of the types that package [httplock] lists.
//
// A handler that writes nothing gets 503 if its lease was lost, and 422 if it returns
// sqllock.ErrMismatch.
//
// # The Timeout middleware
//
// Support for echo's Timeout is deprecated: it keeps working but gets no more fixes. Use
// ContextTimeout instead, because a handler that outlives Timeout can touch another user's request.
// The [echo guide] says when.
//
// [Duplicate submissions]: https://github.com/latchkit/latchkit/blob/main/docs/duplicates.md
// [echo guide]: https://github.com/latchkit/latchkit/blob/main/docs/echo.md#the-timeout-middleware-of-v4
// [Middleware order]: https://github.com/latchkit/latchkit/blob/main/docs/middleware-order.md
package echolock
