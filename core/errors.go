package core

import (
	"errors"
	"fmt"
	"slices"

	"github.com/latchkit/latchkit/core/driver"
)

// Every error that this package returns matches, through [errors.Is], one of these errors or the
// error of the context that ended the call. A wrapped cause, such as a network error or a server's
// reply, stays reachable through [errors.As].
var (
	// ErrNotAcquired means that another caller holds the key. The error is a [*NotAcquiredError].
	ErrNotAcquired = driver.ErrNotAcquired

	// ErrUnavailable means that the backend failed, so the state of the key is unknown.
	ErrUnavailable = driver.ErrUnavailable

	// ErrLost means that the lease ended before it was released: it expired, or its key was
	// removed.
	ErrLost = driver.ErrLost

	// ErrReleased is the cause of a lease's context after Release.
	ErrReleased = errors.New("latchkit: lease released")

	// ErrMaxHold is the cause of a lease's context after the time set by [WithMaxHold].
	ErrMaxHold = errors.New("latchkit: lease held for its maximum time")

	// ErrNotHeld means that the lease was already released.
	ErrNotHeld = errors.New("latchkit: lease not held")

	// ErrInvalidKey means that the key is empty, or that [AcquireAll] was given no keys.
	ErrInvalidKey = errors.New("latchkit: invalid key")

	// ErrInvalidOption means that an option is out of range or unsupported by the backend.
	ErrInvalidOption = driver.ErrInvalidOption

	// ErrClosed means that the engine was closed, on any backend, or that its Redis client was.
	ErrClosed = driver.ErrClosed

	// ErrNoLocker means that no [Locker] was given and no default is set.
	ErrNoLocker = errors.New("latchkit: no locker: give one, or call core.SetDefault")

	// ErrConflict means that the value stored at the key is not a lock. The value is not changed.
	ErrConflict = driver.ErrConflict

	// ErrTooManyWaiters means that 16,384 callers already wait for the key on this engine.
	ErrTooManyWaiters = errors.New("latchkit: too many waiters")

	// ErrDenied means that the server rejected the credentials or their permissions: NOAUTH, WRONGPASS
	// or NOPERM from Redis, and SQLSTATE 28000, 28P01 or 42501 from PostgreSQL.
	ErrDenied = driver.ErrDenied

	// ErrResultDropped means that the work is done and the key is completed, but without a usable
	// result: the server does not accept a result of that size, or [Once] cannot encode the value or
	// decode the stored one. Do not repeat the work.
	ErrResultDropped = driver.ErrResultDropped
)

var errEmptyKey = fmt.Errorf(`%w: "": must not be empty`, ErrInvalidKey)

// NotAcquiredError reports that the key is held by another caller, or is completed. Its fields,
// such as RetryAfter and Completed, are described at [driver.NotAcquiredError].
type NotAcquiredError = driver.NotAcquiredError

// QuarantineError reports that too few nodes of a [RedLock] may grant locks, because the others
// have lost their data. It is a temporary [ErrUnavailable], which [WithWait] waits out.
type QuarantineError = driver.QuarantineError

// isAny reports whether err matches one of targets.
func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// asBusy returns the *NotAcquiredError in err's chain, or nil.
func asBusy(err error) *NotAcquiredError {
	if busy, ok := err.(*NotAcquiredError); ok { //nolint:errorlint // a fast path without errors.As's allocation
		return busy
	}
	var busy *NotAcquiredError
	errors.As(err, &busy)
	return busy
}

// keyError adds the operation and the key to err.
func keyError(operation, key string, err error) error {
	return fmt.Errorf("latchkit: %s %s: %w", operation, driver.Quote(key), err)
}
