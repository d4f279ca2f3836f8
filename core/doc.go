// Package core is latchkit's lock engine: distributed locks for all processes that share a Redis or
// a PostgreSQL database.
//
//	lease, err := locks.Acquire(ctx, "order:42", core.WithWait(2*time.Second))
//	if err != nil {
//		return err
//	}
//	defer lease.Release(ctx)
//	return work(lease.Context())
//
// # What a service uses
//
// A service needs six types, in this order:
//
//  1. A [Backend] stores the locks: [Redis] (one server, Sentinel or Cluster), package pglock for
//     PostgreSQL, [RedLock] on independent servers, or [Local] in memory.
//  2. An [Option] configures the engine or one call. Give [New] a [WithPrefix], and use the same one
//     in all processes. [WithWait] and [WithTTL] are the next most common.
//  3. [Locks] is the engine, which queues, waits and renews. Create one with [New] at start-up. At
//     shutdown, stop the servers and workers, let the last handlers finish with [Locks.WaitIdle],
//     and then call [Locks.Close] with a deadline of its own.
//  4. A [Locker] is the interface through which middlewares, [Do] and [Once] use the engine.
//     [SetDefault] sets the one that middlewares use.
//  5. A [Lease] is a held lock, from [Locks.Acquire], or from [FromContext] in a handler. It is
//     renewed until [Lease.Release]. Work under [Lease.Context], which ends if the lock is lost.
//     [Lease.Transfer] passes the lock to a worker, which takes it over with [Locks.Resume].
//  6. A [NotAcquiredError] is what a caller gets for a busy key; see Errors below.
//
// [Info], [Holder], [Waiter], [NodeInfo], [HeldLease], [WaitingKey], [LostLease], [TransferredLease],
// [Breaker] and [OwnerCounts] are reports for operators, such as that of [Locks.Inspect].
//
// Only the author of a tracer needs [Tracer], [Noter], [BreakerTracer], [ClockTracer] and their
// arguments: [AcquireStart], [AcquireEnd], [Outcome], [HoldStart], [HoldEnd], [ReleaseStart],
// [ReleaseEnd], [Renewal] and [BreakerEvent]. Package otellock is such a tracer. Only the author of
// a backend needs the methods of [Backend], which package [driver] describes.
//
// # Ways to lock
//
// [Locks.Acquire] takes one key, and fails fast unless [WithWait] is given. The lease has a TTL of
// 30 s by default, and is renewed every third of that until it is released.
//
//   - [Do] runs a function under a lock, and [Once] also stores a successful result for duplicates.
//   - [AcquireAll] takes several keys or none.
//   - [Lead] is leader election.
//   - [WithShared] gives a read-write lock, [WithLimit] a semaphore, and [WithFair] a fair lock.
//   - An Acquire under a lease's context is reentrant on the same engine. [Lease.Export] extends
//     that to other processes.
//
// # Guarantees
//
// Conflicting leases on a key never overlap, as long as the backend keeps its data and clocks run at
// the same rate to within 1 % and 2 ms. Only the owner can release or extend a lock. A lease ends by
// this process's clock, counted from before the request was sent, whether or not the backend
// replies. Its context is then canceled, and it is never revived.
//
// Every lease has a fencing token that is greater than the earlier ones on its key, even after the
// server has lost its data, unless its clock was set back. A lease that a fallback grants without
// the backend has none. The [safety guide] lists the remaining exceptions.
//
// A backend call takes at most 2 s. Acquire returns within its wait plus two such calls, usually
// one. Release returns within 2 s, even if its context has ended.
//
// # Limits
//
// A paused process learns that its lease has ended only when it resumes, and may have a write in
// flight by then. No lock can prevent that. A database that rejects old fencing tokens can, if every
// holder records its token before it reads.
//
// A backend that fails over to a replica without the lock allows a second holder. [RedLock],
// [WithReplicas] or PostgreSQL's synchronous standby makes that less likely, and fencing tokens
// detect it.
//
// Neither a lock nor a fencing token stops a retry from repeating work that was committed just
// before a crash. Only a unique record in the work's own transaction does; see package sqllock.
//
// # Errors
//
// Test errors with [errors.Is]. [ErrNotAcquired] means that the key is busy, and [ErrUnavailable]
// that the backend failed. [ErrLost] means that a lease ended before its release, and
// [ErrInvalidOption] that a value is out of range. The [table of errors] says what to do about each.
//
// For a busy key, [errors.As] finds a [*NotAcquiredError] with these fields:
//
//   - Key is the key that was passed to Acquire.
//   - RetryAfter is the time left on the holder's lease or on a completed key, or 0 if unknown.
//   - Completed reports that the work is done, and Result is what it stored, or nil.
//   - Fingerprint is that of the holder or the completed work, and Mismatch reports that it differs
//     from the caller's; see [WithFingerprint].
//   - Err is the error of the context that ended the wait, or nil.
//   - Note is for tracers, and Silent for backends.
//
// [safety guide]: https://github.com/latchkit/latchkit/blob/main/docs/safety.md
// [table of errors]: https://github.com/latchkit/latchkit/blob/main/docs/operations.md#errors
package core
