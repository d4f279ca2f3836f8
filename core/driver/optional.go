package driver

import (
	"context"
	"time"
)

// This file has the optional interfaces of a Backend. A type that embeds a Backend hides them, and
// the engine then works without them.

// Checker is a [Backend] that can validate its configuration. core.New returns the error.
type Checker interface {
	Check() error
}

// Inspector is a [Backend] that can report the holders of a key and remove them. A free key is not
// an error. A value that is not a lock is an [ErrConflict], and is not changed.
type Inspector interface {
	Inspect(ctx context.Context, key Key) (Info, error)
	ForceRelease(ctx context.Context, key Key) error
}

// Sharded is a [Backend] that partitions its keys over several servers.
type Sharded interface {
	// Node returns the name of the server that stores key, as far as it is known.
	Node(key Key) string
}

// Info describes the state of a key.
type Info struct {
	Key     string // as passed to Inspect
	Held    bool
	Kind    Kind
	Backend string
	Holders []Holder

	// Waiters is the number of known waiters, or -1 if the backend cannot count them. It includes
	// at least one for each waiting process, except for a process that holds the key.
	Waiters int

	// Line lists the first MostInLine waiters in queue order.
	Line []Waiter

	// Completed is set if nobody holds the key but it is retained because the work is done.
	// Holders then has one entry, for the holder that completed it.
	Completed bool

	// Answer is the size of the stored result in bytes. The result itself is never exposed here.
	Answer int

	// Foreign is set if another library holds the key (a plain string with a TTL).
	Foreign bool

	// Nodes describes each node of a RedLock.
	Nodes []NodeInfo
}

// Holder describes one holder of a key. It omits the owner token, which is a secret.
type Holder struct {
	Label     string
	Note      string        // the tracer's note; with otellock, the request's trace
	Since     time.Time     // by the holder's clock; zero if unknown
	Remaining time.Duration // time left of the TTL
	Fence     int64         // 0 if unknown
	Count     int           // number of leases on the hold if known; at least 1
	Here      bool          // held by this engine

	// Transferred is set if the holder has transferred the lock and no worker has resumed it yet. The
	// engine sets it; a backend does not.
	Transferred bool
}

// Waiter describes one caller that waits for a key.
type Waiter struct {
	Label string
	Note  string    // the tracer's note; with otellock, the request's trace
	Since time.Time // when it began to wait, by its own clock; zero if unknown
}

// MostInLine is the maximum number of waiters listed in [Info.Line].
const MostInLine = 10

// NodeInfo describes one node of a RedLock.
type NodeInfo struct {
	Name        string
	Err         error         // why the node did not reply
	Holds       bool          // the node reports a holder
	Quarantined time.Duration // how much longer it rejects new owners
	Offset      time.Duration // its clock minus this process's clock
}
