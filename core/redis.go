package core

import (
	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/internal/redisstore"
)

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
