package driver

import (
	"context"
	"time"
)

// Backend stores locks. Its methods are called concurrently, and each must return within
// [TripLimit].
//
// The contexts that the engine passes carry values, such as the caller's trace, but are never
// canceled. When a caller gives up, the engine waits for the reply and rolls back any grant.
type Backend interface {
	// Name returns a short, constant word for errors, spans and metrics, such as "redis".
	Name() string

	// Acquire makes one attempt to take the lock. It is idempotent: an owner that repeats the
	// call, for example after a lost reply, is granted the lock again. A repeated call never shortens
	// the hold, not even after Extend.
	//
	// A *NotAcquiredError describes the current holder. After any other error the lock may have
	// been granted, or may be granted later, so the engine rolls the attempt back with Release.
	// ErrUnsent means that there is nothing to roll back.
	Acquire(ctx context.Context, h Hold) (Grant, error)

	// Extend makes the hold last at least h.TTL from now. It never creates or shortens a hold.
	// It returns ErrGone if nobody holds the key, and ErrTaken if another owner does.
	Extend(ctx context.Context, h Hold) (Grant, error)

	// Release ends the hold, applies after and notifies the key's watchers. It removes h.Turn from
	// the wait queue even if the hold does not exist, which it reports as ErrGone or ErrTaken.
	//
	// others reports whether any other waiter is queued; the engine then lets that waiter go
	// first. The same call may be repeated, even after the key was granted to another owner.
	Release(ctx context.Context, h Hold, after After) (others bool, err error)

	// Watch arranges for wake to be called when the key may have become free. The argument is the
	// ticket (Hold.Turn) of the waiter that is next, or "" if every waiter should try.
	//
	// Watch returns at once. It calls wake("") whenever its subscription starts or restarts, so
	// that no earlier release is missed. Wake-ups may be lost or spurious. wake does not block,
	// and may be called once more after stop.
	//
	// A backend that sets NotAcquiredError.Silent on every refusal need not call wake at all.
	Watch(key Key, wake func(turn string)) (stop func())

	// Close frees the resources that the backend opened itself, such as a subscription. The
	// backend reopens them if it is used again. Every engine over the backend calls Close, possibly
	// while another engine's calls are running.
	Close() error
}

// TripLimit is the longest that a call to a [Backend] may take.
const TripLimit = 2 * time.Second

// ReservedPrefix starts the names that a backend uses for its own data, such as wait queues and
// fencing counters. It follows [Key.Prefix], which therefore must not contain it.
const ReservedPrefix = "latchkit~"

// Key names a lock. In the backend the name is Prefix + Name. Both may contain any bytes, but Name
// is never empty, and Prefix contains "{" only as part of a complete {tag}.
type Key struct {
	Prefix string // the service's namespace; everything stored for its locks starts with it
	Name   string // as passed to Acquire
}

// String returns the name of the lock in the backend.
func (k Key) String() string { return k.Prefix + k.Name }

// Hold is one owner's claim to one key. All calls for a hold pass the same values, except for TTL
// and Fence.
type Hold struct {
	Key   Key
	Owner string // a secret of 32 hexadecimal digits (128 random bits), new for each attempt
	Kind  Kind
	Fair  bool          // the lock is granted only in the order of the wait queue
	Limit int           // for Limited: the maximum number of holders, including this one
	TTL   time.Duration // how long the hold lasts unless it is extended

	// Turn is the waiter's ticket (see NewTurn), or "" if the caller does not wait. A failed
	// attempt adds the ticket to the backend's wait queue, or keeps it there.
	Turn string

	Since       time.Time // when the attempt was made; for display only
	Label       string    // who makes the attempt; for display only, at most 128 bytes
	Note        string    // a tracer's note for contenders, such as a trace ID; at most 128 bytes
	Fingerprint string    // identifies the work; returned to contenders so that they can compare

	// Join is the Owner of a hold that another process exported. The new hold is granted beside
	// it, or fails with ErrGone or ErrTaken if it has ended. The key is free when both have ended.
	// Each has its own deadline, which calls for the other do not change. Unless Resumed is set, the
	// new hold never completes the key.
	Join string

	// Parked is set for the hold that keeps a transferred key locked until a worker resumes it. It
	// joins the transferred hold, is never extended, and may be released by any process.
	//
	// The caller whose Release succeeds gets the lock, so at most one Release may return nil. A
	// backend that cannot tell whether its own call ended the hold, as after a lost reply, must
	// return ErrUnavailable.
	Parked bool

	// Resumed is set if Join names a parked hold, which the engine releases next. From then on the
	// new hold is the key's ordinary holder.
	Resumed bool

	// Replicas is the number of replicas that must acknowledge the hold within ReplicaTimeout.
	// Otherwise Acquire fails. So does a Release that completes the key or ends a parked hold, with
	// ErrUnavailable.
	Replicas       int
	ReplicaTimeout time.Duration

	// Fence depends on the call:
	//   - In Extend and Release it is the last fencing token issued under the hold. Later grants
	//     must not have a smaller one.
	//   - In Acquire with Join it is the token of the exported hold, which some backends do not
	//     store. With Resumed it is 0.
	//   - In Acquire without Join a non-zero value means that another backend has already granted
	//     the hold, so it takes precedence over waiters.
	Fence int64
}

// Kind is a lock mode.
type Kind uint8

// The lock modes.
const (
	Exclusive Kind = iota // a mutex, or the write side of a read-write lock
	Shared                // the read side of a read-write lock
	Limited               // a semaphore with up to Limit holders
)

// String returns "exclusive", "shared" or "limited".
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

// Grant is the result of a successful Acquire or Extend.
type Grant struct {
	// Fence is the fencing token. It is greater than every token that was granted or reported for
	// the key before; with Hold.Join it is the token of the joined hold. It is 0 if the backend
	// cannot fence. Unless Ahead is set, it is the backend's clock in microseconds.
	Fence int64

	// Degraded gives the reason, such as "unavailable", if a fallback granted the hold without
	// the backend. Otherwise it is empty.
	Degraded string

	// Repeated is set if the backend retried after a lost reply. The first request may still arrive
	// after Release, so the engine repeats Release for up to a minute. The engine also reads this
	// field when Acquire returns a *NotAcquiredError.
	Repeated bool

	// Ahead is set if Fence is ahead of the backend's clock, or does not come from a clock. The engine
	// then cannot derive further tokens from it, and does not hand the lock off locally.
	Ahead bool

	// Alone is set if other processes cannot join the hold (see Hold.Join).
	Alone bool

	// Open is set if the hold excludes nobody, not even in this process (fail open).
	Open bool
}

// After says what happens to the key after Release. The zero value frees it.
type After struct {
	// Keep is how long the key stays completed. Acquire fails with Completed set in that time.
	Keep time.Duration

	// Result is returned to callers while the key is completed. It may be nil. Nobody modifies
	// it, so a backend may keep it without a copy.
	Result []byte

	// Late completes the key even if the hold has ended, provided that nobody else holds it.
	// Without Late that case is ErrGone. If another owner has completed the key too, its result
	// stays, for the longer of the two periods.
	Late bool
}
