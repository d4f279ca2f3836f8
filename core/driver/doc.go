// Package driver defines the interface between latchkit's engine and a lock backend. It is to
// package core what database/sql/driver is to database/sql: only authors of backends need it.
//
// A backend executes single calls for one owner and one key. Local queueing, waiting, renewal,
// reentrancy, deadlines, retries and tracing belong to the engine, so that they work the same on
// every backend. Packages drivertest and locktest check a backend on a healthy server.
//
// # Failures
//
// The error that a backend returns decides whether locks stay exclusive. A plain [ErrUnavailable]
// means that the server is down for every process: a fallback then grants local locks, and a
// middleware that fails open runs its handler without a lock. Return it only with such evidence.
//
//   - A connection cannot be opened, or the server says that it is starting or stopping:
//     [ErrUnavailable], or [ErrUnsent] if the request was certainly not sent.
//   - The server rejects the credentials or their permissions: [ErrDenied].
//   - The set-up is wrong, such as a missing table, or a lock mode is not supported:
//     [ErrInvalidOption], with the reason.
//   - Anything else, such as a slow or lost reply, an exhausted pool or a read-only replica:
//     [ErrInconclusive]. The call fails, and no fallback takes over.
//
// After a failed Acquire the engine repeats Release for up to a minute, unless the error shows that
// nothing was granted. So pass an [ErrUnsent] to [Inconclusive] for a request that was not sent
// although the server may be up. Wrap the cause with %w, because a fallback recognizes a refused
// connection by its *net.OpError.
//
// Never report a failure as [ErrNotAcquired] or [ErrLost]. That happens easily with a client library
// that repeats a request after a lost reply: the second Release finds the key free.
//
// The conformance suites inject no faults, so a backend that gets all of this wrong passes them. Test
// a stopped server, a silent one, a lost reply and a wrong password yourself. Check the error with
// [IsOutage], and that each call returns within [TripLimit].
//
// # Fencing tokens
//
// The engine takes a token for the backend's clock in microseconds. When it hands a lock off to one
// of its waiters, it adds 1 to the token without calling the backend, at most once for each microsecond
// since the grant. So issue the greater of the clock and the key's last token plus 1, and set
// [Grant.Ahead] if the token is ahead of the clock. A backend whose tokens are a plain counter must
// set Ahead on every grant; otherwise two holders can get the same token.
//
// # Waiting
//
// A process whose waiters were refused tries the key again when [Backend.Watch] wakes it, when
// [NotAcquiredError.RetryAfter] has passed, and otherwise every 1 to 3 s. A backend without wake-ups
// sets [NotAcquiredError.Silent] on every refusal, which shortens that to about 4 ms at first, and to
// between 50 and 150 ms for a key that stays held. Its refusals should therefore be cheap, and write
// nothing.
//
// # Joined holds
//
// A hold that has joined an exported one (see [Hold.Join]) cannot complete the key: the engine
// releases it with the zero [After]. Only the exported hold can, or a hold with [Hold.Resumed], and
// it may do so while joined holds remain. A backend that does not support Join sets [Grant.Alone].
package driver
