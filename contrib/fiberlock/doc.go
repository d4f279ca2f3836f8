// Package fiberlock locks fiber v3 handlers by a key from the request. Two requests for the same
// order never run concurrently, on any instance that shares the backend.
//
//	locks, err := core.New(core.Redis(rdb), core.WithPrefix("shop:lock:"))
//	if err != nil {
//		log.Fatal(err)
//	}
//	core.SetDefault(locks) // or pass WithLocker(locks) to each middleware
//
//	app.Post("/orders/:order/pay", auth, fiberlock.ByParam("order"), pay)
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
// Keys and stored responses are the same as in the other HTTP adapters, so a fiber and a gin service
// on one backend exclude each other and replay each other's responses.
//
// # Placement
//
// Use the middleware on a route, a group or the app, after recovery and authentication. A timeout
// wraps the lock, not the handler:
//
//	app.Post("/orders/:order/pay", timeout.New(fiberlock.ByParam("order"), config), pay)
//
// # In the handler
//
// c.Context() is the context of the lease, which [Lease] returns. If the lock is lost, that context
// ends with the cause [core.ErrLost]. Pass c.Context() on, not c, which never ends.
//
// The lock is released when the handler returns or panics. A function given to SendStreamWriter runs
// on after that, and a streamed response is not stored. fasthttp does not report that a client has
// left, so a waiting request still runs.
//
// # Rejections
//
// A rejected request gets an application/problem+json response with one of the types that package
// [httplock] lists, unless [WithErrorHandler] responds. A handler gets 503 if it writes nothing after
// its lease was lost or returns that error, and 422 if it returns sqllock.ErrMismatch.
//
// # Limits
//
// The [fiber guide] covers errors, timeouts, groups and streams, and lists the rare cases.
//
// [Duplicate submissions]: https://github.com/latchkit/latchkit/blob/main/docs/duplicates.md
// [fiber guide]: https://github.com/latchkit/latchkit/blob/main/docs/fiber.md
package fiberlock
