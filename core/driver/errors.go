package driver

import (
	"errors"
	"fmt"
	"time"

	"github.com/latchkit/latchkit/internal/plain"
)

// The errors that backends return. A wrapped cause, such as a network error or a server's reply,
// stays reachable through [errors.As].
var (
	// ErrNotAcquired means that another owner holds the key. The error is a [*NotAcquiredError].
	ErrNotAcquired = errors.New("latchkit: lock not acquired")

	// ErrUnavailable means that the backend failed, so the state of the key is unknown. Unless it is
	// also [ErrInconclusive], it reports an outage, in which a fallback grants local locks.
	ErrUnavailable = errors.New("latchkit: backend unavailable")

	// ErrUnsent is an ErrUnavailable for a request that was not sent and never will be. It has
	// the same text, because only the engine needs the difference.
	ErrUnsent = fmt.Errorf("%w", ErrUnavailable)

	// ErrLater is an ErrUnavailable from Release that the caller does not need to see: the
	// completion is remembered locally but not yet stored. The engine repeats the Release.
	ErrLater = fmt.Errorf("%w", ErrUnavailable)

	// ErrLost means that the hold ended before it was released.
	ErrLost = errors.New("latchkit: lease lost")

	// ErrGone is an ErrLost for a key that nobody holds.
	ErrGone = fmt.Errorf("%w: its key is gone", ErrLost)

	// ErrTaken is an ErrLost for a key that another owner holds.
	ErrTaken = fmt.Errorf("%w: another holder has its key", ErrLost)

	// ErrConflict means that the value stored at the key is not a lock. The value is not changed.
	ErrConflict = errors.New("latchkit: key holds something that is not a lock")

	// ErrDenied means that the server rejected the credentials or their permissions.
	ErrDenied = errors.New("latchkit: denied by the server")

	// ErrInvalidOption means that an option is out of range or unsupported by the backend.
	ErrInvalidOption = errors.New("latchkit: invalid option")

	// ErrClosed means that the engine or the backend's client was closed.
	ErrClosed = errors.New("latchkit: closed")
)

// NotAcquiredError reports that the key is held by another owner, or is completed.
type NotAcquiredError struct {
	Key string // as passed to Acquire

	// RetryAfter is the time left on the holder's lease unless it is renewed. If Completed is set,
	// it is the time until the key is free again. Zero means unknown.
	RetryAfter time.Duration

	// Completed is set if the work is done and the key is retained to reject duplicates.
	Completed bool

	// Result is the stored result of the completed work, or nil.
	Result []byte

	// Fingerprint identifies the holder's work, or the completed work. See core.WithFingerprint.
	Fingerprint string

	// Mismatch is set if both the caller and the holder have a fingerprint, and they differ. The
	// engine sets it; a backend does not.
	Mismatch bool

	// Note is the note that the holder's tracer stored with the lock.
	Note string

	// Silent is set if no wake-up will announce the release, for example because another library
	// holds the key. The process then polls it after about 4 ms, and less often with each refusal, down
	// to every 50 to 150 ms. Other keys are polled every 1 to 3 s.
	Silent bool

	// Err is the error of the context that ended the wait, or nil.
	Err error
}

func (e *NotAcquiredError) Error() string {
	state := "held"
	if e.Completed {
		state = "completed"
	}

	text := fmt.Sprintf("%v: %s is %s", ErrNotAcquired, Quote(e.Key), state)
	if e.RetryAfter > 0 {
		text += fmt.Sprintf(" for up to %v more", e.RetryAfter)
	}
	if e.Err != nil {
		text += ": " + e.Err.Error()
	}
	return text
}

// Is reports whether target is [ErrNotAcquired].
func (e *NotAcquiredError) Is(target error) bool { return target == ErrNotAcquired }

// Unwrap returns the error of the context that ended the wait, or nil.
func (e *NotAcquiredError) Unwrap() error { return e.Err }

// QuarantineError reports that too few nodes of a RedLock may grant locks. A node that has lost its
// data grants nothing until every lock that it may have held has expired. The error is a temporary
// [ErrUnavailable].
type QuarantineError struct {
	// RetryAfter is the time until a majority of the nodes may grant locks again.
	RetryAfter time.Duration
}

func (e *QuarantineError) Error() string {
	return fmt.Sprintf("%v: nodes that lost their data are quarantined for %v more", ErrUnavailable, e.RetryAfter)
}

// Is reports whether target is [ErrUnavailable].
func (e *QuarantineError) Is(target error) bool { return target == ErrUnavailable }

// Invalid returns an [ErrInvalidOption] that names the option, its value and the rule. allowed
// completes the words "must be", as in "between 10ms and 24h".
func Invalid(option string, given any, allowed string) error {
	return fmt.Errorf("%w: %s(%v): must be %s", ErrInvalidOption, option, given, allowed)
}

// Quote formats a key for an error message: quoted, and truncated after 512 bytes. lockctl and
// redis-cli accept the quoted form.
func Quote(key string) string {
	const maxBytes = 512
	if len(key) <= maxBytes {
		return plain.Quote(key)
	}
	return fmt.Sprintf("%s… (%d bytes)", plain.Quote(key[:maxBytes]), len(key))
}
