package core

import (
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/internal/memory"
	"github.com/latchkit/latchkit/core/internal/redisstore"
	"github.com/latchkit/latchkit/core/internal/redlock"
)

// Local returns a Backend in the memory of this process: for tests, for a service of one instance, and for the
// fallback while Redis is away. Each call makes a world of its own; Locks over the same Backend exclude each other.
func Local() Backend { return memory.New() }

// Redis returns a Backend on one Redis server, a Sentinel set or a Cluster, by the client's type. It needs Redis 6 or
// newer, or Valkey. The client stays the caller's: it is neither closed nor changed, and its settings for retries and
// timeouts do not change any outcome, but for Sentinel: go-redis waits under them for a sentinel that hangs. See docs/redis.md.
//
// The client's hooks, such as those of redisotel, see the commands for locks where its options have ContextTimeoutEnabled: true
// and MaxRetries: -1, and no ReadTimeout or WriteTimeout below 2 s: go-redis makes no client that obeys these and has the hooks of
// one that does not.
//
// A nil client is an ErrInvalidOption of New, and so is a *redis.Ring, which sends a key to another server when the
// first does not answer for a moment: two could hold it then. What else implements redis.UniversalClient is taken for
// one server.
func Redis(rdb redis.UniversalClient) Backend { return redisstore.New(rdb) }

// Timestamp returns a Backend that speaks the older protocol of SETNX and GETSET, so that services can be moved from it one by one.
// The client is as for Redis.
//
// There a key holds the time at which its lock ends, in ms since 1970 by the server's clock, and nothing else. The protocol has no
// owner: ours stands in a record beside the lock, and is good for as long as the key holds the time that we have put there. Whatever
// else is found there means that the lease is lost, also when nobody has taken it: an old client that comes too late for a lock that
// has ended overwrites the time of who took it first. Two holders there are never on our account.
//
// Waiters look for themselves, several times a second. Holds are exclusive, and in no order. A key that holds no such time is an
// ErrConflict, unless it is a string with a TTL: then it is another's lock. Our keys go 10 s after the lock's end, and a service that
// goes on to Redis finds them held.
func Timestamp(rdb redis.UniversalClient) Backend { return redisstore.NewTimestamp(rdb) }

// RedLock returns a Backend on 3 to 15 independent Redis servers: a lock is held while a majority of them say so, and
// stands as long as a majority lives. Each client must lead to a server of its own (or a Sentinel set of its own), all
// processes must be given the same addresses, and a server must be Redis 6 or newer, or Valkey. The clients stay the
// caller's: they are neither closed nor changed.
//
// New fails when two clients lead to one server, and succeeds while nodes hang; they are enrolled when they answer.
//
// A node that has lost its memory (a restart without persistence or from a snapshot, FLUSHALL, a promoted replica) may
// have forgotten a lock. It grants nothing new until every lock that it may have forgotten has run out (see WithMaxTTL),
// while holders go on. So does a node that gets its first replica, or whose last has been away for repl-backlog-ttl (an
// hour), for it looks like a promoted one.
//
// All nodes losing their memory at once looks like a first start, after which two holders are possible until the first
// renews. So does a restart of one after the other between two calls of any process, as in a quiet phase.
// WithStrictRestart closes that gap too.
//
// Holds are exclusive or shared. WithFair, WithLimit, WithReplicas and Lease.Export are an ErrInvalidOption.
//
// Source: https://redis.io/docs/latest/develop/clients/patterns/distributed-locks/
func RedLock(nodes []redis.UniversalClient, opts ...RedLockOption) Backend {
	return redlock.New(redlock.Redis(nodes), opts...)
}

// RedLockOption sets how a RedLock behaves.
type RedLockOption = redlock.Option

// WithNodeTimeout bounds what one node may take to answer: 1 ms to 10 s, 250 ms unless set, and never more than a second or a
// quarter of a lock's TTL. A node that takes longer counts as silent.
func WithNodeTimeout(d time.Duration) RedLockOption { return redlock.WithNodeTimeout(d) }

// WithMaxTTL sets the longest TTL that a lock may have, 10 ms to 24 h; 1 min unless set. More is ErrInvalidOption. It is
// also for how long a node that has lost its memory grants nothing: give the same to all processes.
//
// What is kept for longer after the work was done (ReleaseAfter, Complete) is forgotten with a node's memory all the same: the
// work may be done again once a majority of the nodes has lost its memory since, be it one after the other. A node that was away when
// the work was completed is told when it is back, by the process that has done it. It counts among those that have lost their memory if
// that process has ended by then or had more than 1000 releases to make up for there, and after a minute if the result is over 64 KiB.
func WithMaxTTL(d time.Duration) RedLockOption { return redlock.WithMaxTTL(d) }

// WithStrictRestart has nodes that remember nothing grant nothing for the maximum TTL also when all of them are in that
// state: a first start then takes that long, and a restart of all at once is safe.
func WithStrictRestart() RedLockOption { return redlock.WithStrictRestart() }
