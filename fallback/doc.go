// Package fallback keeps a service locking while its backend is down. It puts a circuit breaker in
// front of each node of a [core.Backend]. While a breaker is open, that node's keys are locked in
// memory.
//
//	locks, err := core.New(fallback.Wrap(core.Redis(rdb), fallback.WithMaxMemory(64<<20)), core.WithPrefix("shop:lock:"))
//
// The [guide to the fallback] says which routes should use one. A job that must run on only one
// instance should not.
//
// # Guarantees
//
// The callers of one wrapped backend exclude each other in every state of the breakers, also across
// engines that share it. During and just after an outage, nobody else is excluded. That includes
// other processes, and in this process an engine without a fallback or with one from another call of
// [Wrap]. A lease that is held without the backend reports [core.Lease.Degraded], and one that was
// granted locally has the fencing token 0.
//
// When a node recovers, the wrapped backend writes its leases to it, and sends no call for a key before
// that key's leases. If anybody else holds the key by then, the local lease is lost at once.
// Results and cooldowns are written after the leases, 64 at a time. Until then they stay in memory,
// without a limit unless [WithMaxMemory] sets one.
//
// # When the breaker opens
//
// Only an outage of the key's server counts as a failure. All failures within 100 ms are one
// sample, and the third failed sample in a row opens the breaker. Until then a call is retried for
// about a second. Any other error goes to the caller, because other processes may be using the
// server: a wrong configuration, an exhausted connection pool, missing permissions, too few
// replicas for [core.WithReplicas], a migrating Cluster slot or a RedLock quarantine.
//
// If the backend loses its data and is back before the breaker opens, leases end with
// [core.ErrLost], as without a fallback.
//
// A probe takes a lock of its own. The breaker closes when one succeeds, or when two in a row fail
// without evidence of an outage.
//
// [guide to the fallback]: https://github.com/latchkit/latchkit/blob/main/docs/fallback.md
package fallback
