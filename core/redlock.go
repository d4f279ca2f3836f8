package core

import (
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/latchkit/latchkit/core/internal/redlock"
)

const (
	// DefaultNodeTimeout is how long a [RedLock] waits for one node, unless [WithNodeTimeout] is given.
	DefaultNodeTimeout = redlock.DefaultNodeTimeout

	// DefaultMaxTTL is the longest TTL that a [RedLock] accepts, unless [WithMaxTTL] is given.
	DefaultMaxTTL = redlock.DefaultMaxTTL
)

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
// [ErrInvalidOption]. The [guide to RedLock] says how to run the nodes, and lists their limits.
//
// Source: https://redis.io/docs/latest/develop/clients/patterns/distributed-locks/
//
// [guide to RedLock]: https://github.com/latchkit/latchkit/blob/main/docs/redlock.md
func RedLock(nodes []redis.UniversalClient, opts ...RedLockOption) Backend {
	return redlock.New(redlock.Redis(nodes), opts...)
}

// RedLockOption configures a [RedLock].
type RedLockOption = redlock.Option

// WithNodeTimeout sets how long a call waits for one node, from 1 ms to 10 s. Values above 1 s are
// treated as 1 s. The default is 250 ms, and grows to at most 1.9 s for distant nodes. The timeout
// never exceeds a quarter of the lock's TTL.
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
