package core

import (
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/internal/memory"
	"github.com/latchkit/latchkit/core/internal/redisstore"
	"github.com/latchkit/latchkit/core/internal/redlock"
)

// Local returns a Backend in the memory of this process, for tests and for services with one
// instance. Each call returns an independent backend. Locks that share one exclude each other.
func Local() Backend { return memory.New() }

// Redis returns a Backend on one Redis server, a Sentinel set or a Cluster, depending on the
// client. It needs Redis 6 or newer, or Valkey. The client is neither closed nor changed, and may
// be wrapped in a type of your own. Its retry and timeout settings do not apply to locks, except
// where go-redis asks a sentinel or looks up a Cluster's slots.
//
// Hooks that only observe, such as redisotel's, see the commands from go-redis 9.24. With older
// versions they need ContextTimeoutEnabled: true, MaxRetries: -1, and no ReadTimeout or WriteTimeout
// below 2 s. Hooks also see a harmless NOSCRIPT when a server first gets a script, and a dry run
// before the first lock, whose commands have "latchkit~none" in their keys and are not sent. The
// [guide to Redis] covers topologies, client settings and the ACL.
//
// To confirm an outage, the backend opens a fresh connection with the client's Dialer, without dial
// hooks, and sends one unauthenticated PING. With Sentinel it also opens one every 10 s while it is
// in use, to learn the master's address.
//
// [New] returns [ErrInvalidOption] for a nil client, and for a Ring or a MultiDBClient, which move
// keys to another server and so allow two holders. It cannot recognize a Sentinel client that
// connects to replicas; every acquisition then fails with an error that names the setting.
//
// Support for hooks that rewrite keys is deprecated: use [WithPrefix]. With such a hook, calls share
// no pipelines and waiters poll. It must rewrite the KEYS of both EVAL and EVALSHA, or it does not
// apply to locks, and it must not depend on the context. On a Cluster it belongs on the Cluster
// client, must change the arguments in place, and rules out [WithReplicas].
//
// Some clients have further limits:
//   - A wrapper type may replace the client inside it, and its ReadTimeout and MaxRetries apply. If
//     the client is not in one of its fields, calls share no pipelines, WithReplicas fails, and an
//     outage may go unrecognized.
//   - A mock such as redismock is obeyed except on a Cluster. Its errors count as an outage if
//     nothing listens at its address.
//   - With go-redis 9.24, a process that starts while a Cluster node hangs may get [ErrUnavailable],
//     without a fallback, for the client's ReadTimeout.
//   - With go-redis 9.17, the race detector may report WithTimeout during the first connections,
//     unless MaintNotificationsConfig.Mode is disabled.
//
// [guide to Redis]: https://github.com/latchkit/latchkit/blob/main/docs/redis.md
func Redis(rdb redis.UniversalClient) Backend { return redisstore.New(rdb) }

// Timestamp returns a Backend that uses the legacy SETNX and GETSET protocol, so that a service can
// migrate from it one instance at a time. The client is used as in [Redis].
//
// In that protocol a key holds only the lock's expiry, in milliseconds since 1970 by the server's
// clock. The owner is stored in a second key, which is valid while the lock still holds the expiry
// that was written with it. Any other value means that the lease is lost, even if nobody has
// acquired the lock: a legacy client that loses the race for an expired lock overwrites the
// winner's expiry.
//
// Only exclusive locks without [WithFair] are supported, and waiters poll several times a second. A
// key that holds no such expiry is an [ErrConflict], unless it is a string with a TTL, which counts
// as another library's lock. Keys are deleted 10 s after the lock expires, and [Redis] sees them as
// held until then.
func Timestamp(rdb redis.UniversalClient) Backend { return redisstore.NewTimestamp(rdb) }

// RedLock returns a Backend on 3 to 15 independent Redis servers. A lock is held while a majority
// of them hold it. Each client must lead to its own server or Sentinel set, of Redis 6 or newer or
// Valkey, and all processes must use the same addresses. The clients are neither closed nor
// changed.
//
// [New] fails if two clients lead to the same server. It succeeds while nodes are down, and they
// join when they reply. A node that hangs delays it by a few seconds.
//
// A node that has lost its data (a restart, FLUSHALL, a promoted replica) may have lost a lock. It
// is quarantined: it grants no new locks until all that it may have lost have expired (see
// [WithMaxTTL]). Existing leases continue. Every grant checks the node's state in the same round
// trip, and each process probes all nodes every 5 s while it uses locks.
//
// If all nodes lose their data at once, or one after another while no process uses them, that looks
// like a first start. A second holder is then possible until the first one renews.
// [WithStrictRestart] closes this gap.
//
// Locks are exclusive or shared. [WithFair], [WithLimit], [WithReplicas] and [Lease.Export] return
// [ErrInvalidOption]. The [guide to RedLock] says how to run the nodes.
//
// A node that was down gets the completions that it missed only if their process still runs, for up
// to 1,000 releases, and for a minute if a result exceeds 64 KiB.
//
// Source: https://redis.io/docs/latest/develop/clients/patterns/distributed-locks/
//
// [guide to RedLock]: https://github.com/latchkit/latchkit/blob/main/docs/redlock.md
func RedLock(nodes []redis.UniversalClient, opts ...RedLockOption) Backend {
	return redlock.New(redlock.Redis(nodes), opts...)
}

// RedLockOption configures a [RedLock].
type RedLockOption = redlock.Option

// WithNodeTimeout sets how long a call waits for one node, from 1 ms to 10 s. A value that is set
// is capped at 1 s. The default is 250 ms, and grows to at most 1.9 s for distant nodes. The
// timeout never exceeds a quarter of the lock's TTL.
//
// A node that hangs costs little, because calls skip it once it lags behind. It counts as down only
// if a fresh connection fails too, because the client's pool may be exhausted.
func WithNodeTimeout(d time.Duration) RedLockOption { return redlock.WithNodeTimeout(d) }

// WithMaxTTL sets the longest TTL that a lock may have, from 10 ms to 24 h. The default is 1 min,
// and a longer TTL is an [ErrInvalidOption]. It is also the length of a quarantine, so all
// processes must use the same value.
//
// A quarantine does not protect cooldowns and stored results that are kept for longer. Completed
// work can run again once a majority of the nodes have lost their data.
func WithMaxTTL(d time.Duration) RedLockOption { return redlock.WithMaxTTL(d) }

// WithStrictRestart quarantines empty nodes even if all of them are empty. A simultaneous restart
// of all nodes is then safe, but a first start takes the maximum TTL. It also counts every
// quarantine from the discovery of the loss, and not from the server's start, so that a node which
// is replaced by a server that was started earlier cannot skip it. Set it in every process.
func WithStrictRestart() RedLockOption { return redlock.WithStrictRestart() }
