// Package core is latchkit's lock engine: distributed locks for all processes that share a Redis.
//
//	locks, err := core.New(core.Redis(rdb), core.WithPrefix("shop:lock:"))
//	lease, err := locks.Acquire(ctx, "order:42", core.WithWait(2*time.Second))
//	defer lease.Release(ctx)
//	work(lease.Context(), lease.Fence())
//
// A [Backend] stores the locks: [Redis] (one server, Sentinel or Cluster), [RedLock] on independent
// servers, [Local] in memory, or [Timestamp] for an older protocol. The engine, [Locks], adds
// queueing, waiting, renewal, retries and rollback, which work the same on every backend.
//
// # Ways to lock
//
// [Locks.Acquire] takes one key, and fails fast unless [WithWait] is given. The lease has a TTL of
// 30 s by default, and is renewed every third of that until it is released.
//
//   - [Do] runs a function under a lock, and [Once] also stores its result for duplicates.
//   - [AcquireAll] takes several keys or none.
//   - [Lead] is leader election.
//   - [WithShared] gives a read-write lock, [WithLimit] a semaphore, and [WithFair] a fair lock.
//   - An Acquire under a lease's context is reentrant. [Lease.Export] extends that to other
//     processes.
//   - [Locks.Inspect], [Locks.Leases] and [Locks.ForceRelease] are for operators.
//
// # Guarantees
//
// Conflicting leases on a key never overlap, as long as the backend keeps its data and clocks run at
// the same rate to within 1 % and 2 ms. Only the owner can release or extend a lock. A lease ends by
// this process's clock, counted from before the request was sent, whether or not Redis replies. Its
// context is then canceled, and it is never revived.
//
// Every lease has a fencing token that is greater than the earlier ones on its key, even after the
// server has lost its data, unless its clock was set back. A lease that a fallback grants without
// the backend has none. docs/safety.md lists the remaining exceptions.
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
// A Redis that fails over to a replica without the lock allows a second holder. [RedLock] and
// [WithReplicas] make that less likely, and fencing tokens detect it.
//
// Neither a lock nor a fencing token stops a retry from repeating work that was committed just
// before a crash. Only a unique record in the work's own transaction does; see package sqllock.
//
// # Errors
//
// Test errors with [errors.Is]. [ErrNotAcquired] means that the key is busy, and [ErrUnavailable]
// that the backend failed; one is never reported as the other. A [NotAcquiredError] also says when
// to retry. [ErrLost] means that a lease ended before its release, and [ErrInvalidOption] that a
// value is out of range.
package core
