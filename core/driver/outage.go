package driver

import (
	"errors"
	"fmt"
)

var (
	// ErrInconclusive is an [ErrUnavailable] that is no evidence that the key's server is down: the
	// client's pool was exhausted, the master was unknown, a slot was migrating, or the server sent
	// an unexpected reply. The call has failed, but other processes may be using the server, so a
	// fallback must not grant locks because of it.
	//
	// An error may match both ErrInconclusive and [ErrUnsent]. Its text is that of ErrUnavailable.
	ErrInconclusive = fmt.Errorf("%w", ErrUnavailable)

	// ErrResultDropped is returned by [Backend.Release] if the key was marked as completed, but
	// without [After.Result], because the server does not accept a value of that size. The release
	// has succeeded and must not be repeated.
	ErrResultDropped = errors.New("latchkit: the work is marked as completed, but its result was not stored")
)

// Inconclusive returns an error with the text of err that matches both err and [ErrInconclusive].
// It returns nil if err is nil.
func Inconclusive(err error) error {
	if err == nil || errors.Is(err, ErrInconclusive) {
		return err
	}
	return inconclusiveError{err}
}

type inconclusiveError struct{ error }

func (e inconclusiveError) Unwrap() []error { return []error{e.error, ErrInconclusive} }

// IsOutage reports whether err is evidence that the key's server is down. That is true of every
// [ErrUnavailable] that is not [ErrInconclusive].
func IsOutage(err error) bool {
	return errors.Is(err, ErrUnavailable) && !errors.Is(err, ErrInconclusive)
}
