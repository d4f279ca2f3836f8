// Package otellock exports OpenTelemetry spans and metrics for locks. Pass its [Tracer] to
// [core.WithTracer]. It imports only the OpenTelemetry API; the program chooses the SDK. The
// [guide to observability] has the set-up, a dashboard and alerts.
//
// # Spans
//
// All spans are of kind INTERNAL. They are children of the caller's span, except for lock.renew,
// which starts a trace.
//
//	lock.acquire   from the call of Acquire to its outcome; Redis commands are its children
//	lock.release   a Release that ends a hold; linked to its lock.acquire
//	lock.renew     a failed renewal; linked to its lock.acquire
//
// These attributes are set at the start, where samplers see them: latchkit.backend, latchkit.kind,
// latchkit.name (see below) and latchkit.key (see [WithKeyAttribute]). An acquire also has
// latchkit.ttl, and latchkit.fair if true. It ends with:
//
//	latchkit.outcome         acquired, contended, timeout, canceled, error, or replayed if the
//	                         caller got a stored result
//	latchkit.attempts        the number of backend calls, if more than one
//	latchkit.waited          the total duration; its parts follow, each if it is not 0
//	latchkit.waited_gate     behind other callers of this engine
//	latchkit.waited_backend  in backend calls, and while the backend was unavailable
//	latchkit.waited_holder   for a holder on another engine, usually in another process
//	latchkit.max_wait        the value of core.WithWait, unless it is 0 or core.Forever
//	latchkit.fence           the fencing token, if acquired; 0 if degraded
//	latchkit.degraded        true if a fallback granted the lock without the backend
//	latchkit.handoff         true if the previous holder on this engine passed the lock on
//	latchkit.reentry         true if the caller already held the key, or joined its caller's lock
//	latchkit.completed       true if the key was refused because its work is done
//	latchkit.mismatch        true if it was refused because that work has another fingerprint
//	latchkit.resumed         true for a call of Resume, also a failed one
//	error.type               the class of the error, such as unavailable or lost
//
// A renewal ends with latchkit.ttl and latchkit.slack, the time left on the lease. A release ends
// with latchkit.handoff, latchkit.transferred (by Transfer) and latchkit.overdue (core.WithMaxHold
// has canceled the work), each if true. If the lock was lost, both have latchkit.reason, such as
// deleted or expired. Durations are in seconds. The values of error.type are listed at
// https://github.com/latchkit/latchkit/blob/main/docs/observability/README.md#values-of-errortype.
//
// The events latchkit.wait.start and latchkit.wait.end enclose the wait for another holder. A link
// has the attribute latchkit.link: acquire on a release or renewal, and holder on an acquire that
// found the lock held (see [WithHolderLink]).
//
// The status of a span is Error if the backend failed or the lock was lost. Contention, a used
// or expired transfer token, a fallback, a caller that gives up and a wait that Close ends are not
// errors. Error texts are not exported, because they may quote keys. The description has the class
// of the error and, if it is known, the cause in fixed words: Redis's error code, PostgreSQL's
// SQLSTATE, a network error, "no reply", "connections busy", "too few replicas", "master failed",
// "circuit breaker open" or "nodes quarantined".
//
// An acquire whose caller gives up is an error, and not canceled or timeout, if the backend has
// failed during it or has been silent for at least 100 ms.
//
// # Names
//
// latchkit.name says which kind of lock it was, and never contains the key. A middleware takes it
// from its key function, so ByParam("orderID") gives orderID. Other callers pass [core.WithName]. A
// lock without a name is "unnamed". Metrics have the names only with [WithMetricsByName]. [WithName]
// replaces them with a function of the key.
//
// A name is cut to 128 bytes, and names after the first 200 become "_OTHER".
//
// # Metrics
//
//	latchkit.acquire.duration      s   duration of Acquire, by latchkit.outcome, and errors by error.type
//	latchkit.hold.duration         s   how long locks were held, by latchkit.end: released or lost
//	latchkit.hold.ttl_ratio        1   the same, as a multiple of the TTL
//	latchkit.renewal.slack         s   time left on a lease when it was renewed
//	latchkit.renewal.slack_ratio   1   the same, as a fraction of the TTL
//	latchkit.contentions               acquires that found the lock held
//	latchkit.lost                      locks lost before their release, by latchkit.reason
//	latchkit.renewal.failures          failed renewals, by error.type
//	latchkit.renewal.stuck             renewals of locks that a request has held for five minutes
//	latchkit.held                      locks held now
//	latchkit.waiting                   acquires waiting now
//	latchkit.fallback.grants           locks granted without the backend, by latchkit.reason
//	latchkit.breaker.state             1 for a breaker's current latchkit.state, 0 for the others
//	latchkit.breaker.transitions       changes of that state, by latchkit.from and latchkit.to
//	latchkit.clock.offset          s   how far a RedLock node's clock is ahead of this process's
//
// The first eleven have the attributes latchkit.backend, latchkit.kind and latchkit.name. Fallback
// grants have the backend, and the last three the backend and latchkit.node. No metric has the key,
// so the number of keys does not affect the number of series. Counters start at 0.
//
// [guide to observability]: https://github.com/latchkit/latchkit/blob/main/docs/observability/README.md
package otellock
