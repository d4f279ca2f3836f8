// Package pglock stores locks and results in PostgreSQL, for a service that has no Redis.
//
//	import _ "github.com/jackc/pgx/v5/stdlib"
//
//	locks, err := core.New(pglock.Backend("pgx", dsn), core.WithPrefix("shop:lock:"))
//
// Run [Schema] once to create the table. Every middleware and interceptor then works as it does on
// Redis, and so do [core.Do], [core.Once], [core.Lead], [core.Lease.Transfer], tracing, the fallback
// and the debug page. The package imports no driver; it is tested with pgx and lib/pq.
//
// # Limits
//
//   - A lock waits for a commit, and a stored result for another. Each call of [Backend] opens
//     up to 9 connections. Use Redis for a key that is locked most of the time.
//   - Locks are exclusive. [core.WithShared], [core.WithLimit], [core.WithFair] and
//     [core.WithReplicas] return [core.ErrInvalidOption].
//   - Waiters are not woken. They read the key's row after about 4 ms, slowing to ten times a second.
//   - A failover keeps locks and results only if the promoted standby was synchronous.
//   - A crash or failover may undo the latest releases. Those keys stay locked for the rest of their
//     TTL, a minute at most.
//   - A result is not stored in the handler's transaction, so a payment still needs sqllock.Once
//     and sqllock.Fence.
//   - Locks in Redis and locks in PostgreSQL do not exclude each other.
//   - lockctl does not work, because it has no driver.
//
// The [manual] covers privileges, PgBouncer, failures, and SQL for finding and freeing a lock.
//
// [manual]: https://github.com/latchkit/latchkit/blob/main/docs/postgres.md
package pglock
