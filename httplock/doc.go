// Package httplock locks handlers of net/http by a key of the request: two requests for one order never run at once, on
// any machine that shares the lock.
//
//	mux.Handle("POST /orders/{order}/pay", httplock.ByParam("order")(pay))
//
// The key is the resource: "order:42" on every route that has the parameter, so a payment keeps a cancellation out.
// "id" is a poor name for it, since /users/{id} has it too: say Named("order", Param("id")). WithPerRoute locks one
// operation instead.
//
// # Where it stands
//
// Inside the router, around the handler of a route, for only there the route's parameters are known. After recovery and
// authentication, so that a stranger cannot keep others out, and inside timeouts, so that a wait ends with them.
//
// # What the handler sees
//
// It runs under the context of the lease, found by core.FromContext: the context ends when the lock is lost, with cause
// core.ErrLost. Work that must stop then passes the context on; a write that must not come late carries the lease's
// Fence. The lock is freed when the handler returns or panics, not when the client hangs up. An answer is never rewritten. A
// handler that writes none when it has lost its lock is answered 503.
//
// A client must not keep the lock by sending its body slowly, so give the http.Server a ReadTimeout. Where it has none,
// reading fails once the handler has waited 5 s for a client that sends less than 240 bytes a second. A negative one
// means no limit.
//
// # What the client sees
//
// A request that is turned away gets an answer of type application/problem+json (RFC 9457), unless WithErrorHandler
// says otherwise. The sections below are the types; a client may tell them apart by their URL.
//
// # Busy
//
// Status 409: another request for this resource is being handled. Retry-After says when to come again.
//
// # Completed
//
// Status 409: the same has succeeded before, and WithCooldown keeps repetitions out until Retry-After has passed. Without a
// Retry-After there is nothing to come again for: WithReplay would have given the first answer, which was too large to keep.
//
// # Mismatch
//
// Status 422: under WithReplay, another request has been sent with this key.
//
// # Bad key
//
// Status 400: what the key is read from is missing, empty, malformed, over 4 KB or given more than once.
//
// # Too large
//
// Status 413: the body in which the key stands is over the cap of WithMaxBody.
//
// # Body timeout
//
// Status 408: the body that the key or the fingerprint needs did not arrive within the server's ReadTimeout.
//
// # Unsupported media
//
// Status 415: the key cannot be read from a body of this type or encoding.
//
// # Unavailable
//
// Status 503 with Retry-After: the lock's backend is away or closed, too many wait, or the server's own deadline ended
// the wait.
//
// # Internal
//
// Status 500, and logged: a mistake in the program or its set-up, such as no Locker, or a parameter that the route does
// not declare.
//
// A client that goes away while it waits leaves a bare 499 for the access log. So that the server notices over HTTP/1 too,
// a body of known length up to the cap of WithMaxBody is read before the lock is asked for.
package httplock
