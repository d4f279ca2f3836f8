package core

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/latchkit/latchkit/core/driver"
	"github.com/latchkit/latchkit/internal/jsonvalue"
)

// Once runs fn on one instance, stores its value for keep (5 s to 31 days), and returns that value
// to every caller in that time. While fn runs, other callers get [ErrNotAcquired], or wait for the
// value if they pass [WithWait]. If fn fails or panics, the key is freed and the next caller runs
// fn again. The options are those of [Locks.Acquire]. Do not use [WithShared] or [WithLimit], because
// every caller that they admit runs fn.
//
// If fn's context ends before the work is finished, fn must return ctx.Err(): nil records the work as
// done.
//
// If ctx already holds key on the same engine, the call is reentrant: fn runs each time and nothing is
// stored, because only the outermost lease decides how the hold ends.
//
// The value is stored as encoding/json writes it, so unexported fields are left out, and the contents
// of an interface come back in JSON's generic types. The first caller gets the decoded value too, so
// that all callers see the same. These are errors:
//
//   - A T that JSON cannot carry is [ErrInvalidOption] before fn runs. That includes a struct that
//     exports no field and hides numbers or strings, as money{cents int64} does, unless it has
//     MarshalJSON and UnmarshalJSON.
//   - A value that does not encode or decode (NaN, a cycle), is larger than 16 MiB or than the
//     backend accepts, has an integer in an interface that float64 cannot hold, or has such a struct
//     behind a pointer or in an interface, is returned together with [ErrResultDropped]. The work
//     counts as done: later callers get a [*NotAcquiredError] with Completed set, and no value.
//   - A stored value that does not decode as T is [ErrResultDropped] too, and fn does not run.
//
// fn may run again if its process dies before the value is stored, if the backend loses its data,
// or while a fallback grants local locks. Use package sqllock for work that must be committed exactly
// once. If the lease was lost before fn returned, the error includes [ErrLost], because another
// caller may have run fn in the meantime.
func Once[T any](ctx context.Context, l Locker, key string, keep time.Duration, fn func(ctx context.Context) (T, error), opts ...Option) (value T, err error) {
	if keep < minResultKeep || keep > MaxKeep {
		return value, driver.Invalid("Once", keep, "between 5s and 744h")
	}
	if err := jsonvalue.Check[T](); err != nil {
		return value, fmt.Errorf("%w: Once[%v]: %w", ErrInvalidOption, reflect.TypeFor[T](), err)
	}

	lease, err := orNoLocker(l).Acquire(ctx, key, opts...)
	if result := storedResult(err); result != nil {
		if value, err = jsonvalue.Decode[T](result); err != nil {
			err = newValueError(key, "its stored value is unusable", err)
		}
		return value, err
	}
	if err != nil {
		return value, err
	}

	lease.markKept()
	err = lease.runAndRelease(ctx, func(work context.Context) (err error) {
		if value, err = fn(work); err != nil {
			return err
		}

		var result []byte
		if result, value, err = encodeResult(value, MaxResult); err != nil {
			err = newValueError(key, "its value is not stored", err)
		}

		// If the backend is unavailable, the engine keeps trying to store the result.
		if completeErr := lease.Complete(ctx, result, keep); isAny(completeErr, ErrLost, driver.ErrResultDropped) {
			return errors.Join(err, completeErr)
		}
		return err
	})
	return value, err
}

// valueError reports that the work of a Once is done, but that its value could not be encoded or
// decoded. It matches ErrResultDropped, so that callers can tell it from an error of the work.
type valueError struct {
	key, problem string
	cause        error
}

func newValueError(key, problem string, cause error) error {
	return &valueError{strings.Clone(key), problem, cause}
}

func (e *valueError) Error() string {
	return fmt.Sprintf("latchkit: once %s: the work is done, but %s: %v", driver.Quote(e.key), e.problem, e.cause)
}

func (e *valueError) Is(target error) bool { return target == ErrResultDropped }
func (e *valueError) Unwrap() error        { return e.cause }

// storedResult returns the result that an error of Acquire carries, or nil.
func storedResult(err error) []byte {
	var refusal *NotAcquiredError
	if errors.As(err, &refusal) && refusal.Completed {
		return refusal.Result
	}
	return nil
}

// encodeResult returns the JSON of value and its decoded form. After an error it returns nil and
// value itself.
func encodeResult[T any](value T, maxBytes int) ([]byte, T, error) {
	result, decoded, err := jsonvalue.Encode(value)
	if err != nil {
		return nil, value, err
	}
	if len(result) > maxBytes {
		return nil, value, fmt.Errorf("%w: the value has %d bytes as JSON: must be at most %d MiB", ErrInvalidOption, len(result), maxBytes>>20)
	}
	return result, decoded, nil
}
