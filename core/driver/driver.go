// Package driver is the seam below latchkit's engine: what a store has to be able to do so that locks can be kept in it. It is
// to core what database/sql/driver is to database/sql, and only those who write a store need it.
//
// A store answers one question at a time, for one owner and one key. Queues, waiting, renewal, re-entry, deadlines, retries of
// releases and tracing belong to the engine, so that all stores have them and behave alike. Package drivertest says whether a
// store keeps what is promised here.
package driver

import (
	"context"
	"time"
)

// Backend is a store of locks. Its methods are called concurrently, and each returns within TripLimit. The contexts that the
// engine gives carry values, such as the caller's trace, and never end: a caller who leaves is let go by the engine, which
// waits for the answer in his stead and gives back what was granted.
type Backend interface {
	// Name is a short word for messages, spans and metrics, such as "redis".
	Name() string

	// Acquire asks once for the hold. The same owner may ask again, as after a lost reply, and is granted again.
	//
	// A *NotAcquiredError says who stands in the way. After any other error the store may have granted the hold or may do so
	// yet, and the engine takes it back with Release; ErrUnsent says that there is nothing to take back.
	Acquire(ctx context.Context, h Hold) (Grant, error)

	// Extend gives the hold h.TTL from now on, unless it has more. It creates nothing and never shortens: ErrGone when
	// nobody holds the key any more, ErrTaken when others do.
	Extend(ctx context.Context, h Hold) (Grant, error)

	// Release ends the hold, and h.Turn's place in line, whether there is a hold or not: ErrGone or ErrTaken tell that there
	// was none. after says whether others may have the key now. It tells those who Watch, and returns whether somebody
	// else is in line, for the caller then lets them go first. The same call may come again, and later than others' grants.
	Release(ctx context.Context, h Hold, after After) (others bool, err error)

	// Watch calls wake when the key may have become free: with the Turn that goes first, or "" when anybody may ask. It
	// returns at once, and calls wake("") each time that it begins to hear, so that no release is missed before. Wake-ups may
	// be lost, and may come too often. wake does not block. After stop it may be called once more.
	Watch(key Key, wake func(turn string)) (stop func())

	// Close ends what the store has opened by itself, such as a subscription. The store opens it again when it is needed.
	Close() error
}

// TripLimit is how long a call of a Backend takes at most.
const TripLimit = 2 * time.Second

// Key names a lock. In the store it is Prefix + Name; both may have any bytes, but Name has at least one,
// and Prefix no { without a whole {tag}.
type Key struct {
	Prefix string // what a service puts before all its locks; all that the store keeps for them begins with it
	Name   string // as it was given to Acquire
}

func (k Key) String() string { return k.Prefix + k.Name }

// Hold is one owner's claim to one key. All calls about it are given the same values, but for TTL and Fence.
type Hold struct {
	Key   Key
	Owner string // 32 hexadecimal digits, 128 random bits, new for each attempt; a secret
	Kind  Kind
	Fair  bool          // only the first in line may have the key
	Limit int           // for Limited: how many holders there may be, the new one included
	TTL   time.Duration // how long the hold outlives a holder who says nothing more
	Turn  string        // the owner's place in line while it waits, see NewTurn: it takes one when it is refused; "" when it does not wait

	Since       time.Time // when the engine asked, for people
	Label       string    // who asks, for people; at most 128 bytes
	Note        string    // what a tracer leaves for those who are kept out, such as the request's trace; at most 128 bytes
	Fingerprint string    // what the work is done for: whoever is refused learns it, and sees whether it is the same

	// Join is the Owner of an exported hold of another process in which this one takes part: it is granted beside it, and
	// ErrGone or ErrTaken when that has ended. The key is free with the last of them.
	Join string

	// Replicas is how many replicas must have the hold within ReplicaTimeout, or it is none.
	Replicas       int
	ReplicaTimeout time.Duration

	// Fence is the last fence that was handed out under the hold, for Extend and Release: no later grant has a smaller one. With
	// Join it is that of the exported hold, for Acquire too: some stores do not know it. Without Join it says in an Acquire that the
	// hold stands by the word of another store: those who only wait do not keep it out.
	Fence int64
}

// Kind is the kind of a hold.
type Kind uint8

// The kinds of hold.
const (
	Exclusive Kind = iota // one holder
	Shared                // many readers, no exclusive holder beside them
	Limited               // up to Limit holders
)

func (k Kind) String() string {
	switch k {
	case Shared:
		return "shared"
	case Limited:
		return "limited"
	default:
		return "exclusive"
	}
}

// Grant is what a store says of a hold that stands.
type Grant struct {
	// Fence is greater than every Fence that was granted or reported for the key before; with Join it is that of the hold in
	// which it takes part. 0: the store cannot fence.
	Fence int64
	// Degraded says in a word or two why the hold stands without its store, such as "unavailable"; "" when it does not.
	Degraded string
	// Repeated: an answer was lost on the way, and the store has asked again. The older question may arrive late, even after the
	// release, which is then to be repeated for a while. It counts beside a *NotAcquiredError as well.
	Repeated bool
	// Ahead: the store's clock has not reached Fence yet. So it does not stay ahead of those that the engine counts on from there, and the
	// next holder has to ask the store.
	Ahead bool
	// Alone: no other process can take part in the hold, see Hold.Join.
	Alone bool
	// Open: the hold keeps nobody out, not even in this process.
	Open bool
}

// After is what is to become of the key after a Release. The zero After frees it.
type After struct {
	// Keep is for how long others are kept out: they are told that the work is completed.
	Keep time.Duration
	// Result is what they are given. Nil: nothing.
	Result []byte
	// Late: keep others out also when the hold has ended, as long as nobody else has the key. Without it that is ErrGone.
	// Where another has completed the work as well, his result stays, for as long as either is to be kept.
	Late bool
}
