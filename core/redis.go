package core

import (
	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/internal/redisstore"
)

// Redis returns a Backend on one Redis server, a Sentinel set or a Cluster, depending on the
// client. It needs Redis 6 or newer, or Valkey. The client is neither closed nor changed, and may
// be wrapped in a type of your own. Its ReadTimeout and MaxRetries do not apply to locks, except
// where go-redis asks a sentinel or looks up a Cluster's slots. Its DialerRetries does apply.
//
// [New] returns [ErrInvalidOption] for a nil client, and for a Ring or a MultiDBClient, which move
// keys to another server and so allow two holders. Support for hooks that rewrite keys is
// deprecated: use [WithPrefix].
//
// The [guide to Redis] covers topologies, client settings, hooks and the ACL, and lists the limits of
// wrapped and mocked clients.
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
