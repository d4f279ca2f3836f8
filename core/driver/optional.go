package driver

import (
	"context"
	"time"
)

// What follows a Backend may have or not. A type that embeds a Backend hides it; the engine then does without.

// Checker is a Backend that may have been built from unusable parts. core.New returns the error.
type Checker interface {
	Check() error
}

// Inspector is a Backend that can tell who holds a key, and take it away. A key that nobody holds is no error; what is no lock
// is an ErrConflict, and stays as it is.
type Inspector interface {
	Inspect(ctx context.Context, key Key) (Info, error)
	ForceRelease(ctx context.Context, key Key) error
}

// Sharded is a Backend on several servers of which each keeps its own keys.
type Sharded interface {
	// Node names the server that keeps key, as far as it is known.
	Node(key Key) string
}

// Reporter is a Backend that learns things between two calls. Each engine over it calls Report once; tell must be called in
// order, with no lock held, and with one of the types below: Lost, BreakerEvent, ClockOffset.
type Reporter interface {
	Report(tell func(event any))
}

// Lost says that a hold has ended although nobody released it.
type Lost struct {
	Key    Key
	Owner  string
	Reason string // in a word: "taken", "forced"
	Err    error  // an ErrLost
}

// BreakerEvent tells of a transition of a breaker before a store's node.
type BreakerEvent struct {
	Backend  string
	Node     string // as Sharded names it: empty for the only one
	From, To string // "closed", "open", "half-open"; From is empty for the state at the start
	At       time.Time
	Err      error // the latest failure; nil when To is "closed"
}

// ClockOffset tells how far the clock of a node is ahead of this process's (negative: behind), give or take half a round trip.
type ClockOffset struct {
	Backend, Node string
	Offset        time.Duration
}

// Info is what Inspect tells of a key.
type Info struct {
	Key     string // as it was given to Inspect
	Held    bool
	Kind    Kind
	Backend string
	Holders []Holder
	// Waiters is how many are known to wait: at least one for each process that does, but for one that holds the key; -1: unknown.
	Waiters int
	// Line is who they are: the first MostInLine, in the order in which they stand.
	Line []Waiter
	// Completed: nobody holds the key, it is kept after the work was done; its only Holder is who did it.
	Completed bool
	// Answer is how many bytes are kept for those who ask again. Nobody is shown them here.
	Answer int
	// Foreign: the key is held by another library (a plain string with a TTL).
	Foreign bool
	// Nodes tells of each node of a RedLock.
	Nodes []NodeInfo
}

// Holder is one holder of a key. It carries no owner: that is a secret.
type Holder struct {
	Label     string
	Note      string        // what its tracer has left: with otellock the trace of the request
	Since     time.Time     // by its own clock; zero: unknown
	Remaining time.Duration // what is left of the TTL
	Fence     int64         // 0: unknown
	Count     int           // leases under this hold, where that is known; at least 1
	Here      bool          // held by this engine
}

// Waiter is one who waits for a key.
type Waiter struct {
	Label string
	Note  string    // what its tracer has left: with otellock the trace of the request
	Since time.Time // when it asked, by its own clock; zero: unknown
}

// MostInLine is how many of those who wait for a key Info tells of.
const MostInLine = 10

// NodeInfo tells of one node of a RedLock.
type NodeInfo struct {
	Name        string
	Err         error         // why it did not answer
	Holds       bool          // it reports a holder
	Quarantined time.Duration // for how long it refuses new owners
	Offset      time.Duration // its clock against this process's
}
