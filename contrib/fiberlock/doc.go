// Package fiberlock locks fiber v3 handlers by a key from the request. Two requests for the same
// order never run concurrently, on any instance that shares the backend.
//
//	locks, err := core.New(core.Redis(rdb))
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
// The lock stops concurrent duplicates only. [Idempotency] also replays the first response to a retry
// with the same Idempotency-Key, and [WithCooldown] rejects a repetition for a while. See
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
// The [fiber guide] covers errors, timeouts, groups and streams. These limits are rarer:
//
//   - A lock on a group or the app does not lock routes that are replaced at run time.
//   - Under such a lock, a request that matches no route passes through, unless a later middleware,
//     such as a proxy, could still respond and the key is not a route's parameter.
//   - With StreamRequestBody, set ReadTimeout, or a stalled upload keeps the key or delays its replay.
//   - A rejection or replay closes the connection if the body is streamed and was not buffered.
//   - The response to an error that [WithSuccess] accepts is not stored if the request has timed out.
//   - Before fiber v3.7, the timeout's OnTimeout overwrites the handler's response. A late success is
//     then not replayed, a late failure can count as completed, and a handler that returns during
//     OnTimeout can count as failed. Return failures as errors, and let OnTimeout return an error only
//     with the status 408, 429 or 5xx.
//   - Return an error after c.Drop(). The drop alone is a failure only if the handler has not set a
//     successful status or a body, and the lock cannot see it behind MaxConnsPerIP, app.Test or other
//     connection wrappers.
//
// [Duplicate submissions]: https://github.com/latchkit/latchkit/blob/main/docs/duplicates.md
// [fiber guide]: https://github.com/latchkit/latchkit/blob/main/docs/fiber.md
package fiberlock
