package core

import (
	"context"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/latchkit/latchkit/core/driver"
)

// Once has fn run once within keep (5 s to 31 days), on one of all machines, and returns what it returned to everybody who asks
// in that time. While it runs, others get ErrNotAcquired, or with WithWait wait for the value. An error of fn, or a panic, frees
// the key, and the next to ask runs it. Under a lease on key of the caller's own fn runs each time, for that is re-entered.
//
// The value travels as JSON, also to the first caller, so that all have the same. A T that JSON cannot carry is an
// ErrInvalidOption before fn runs. A value that it cannot carry (NaN, a circle, more than 16 MiB) is returned with an error, and the
// key is kept: the work is done, and those who ask are told so by a *NotAcquiredError with Completed set, but have no value.
//
// fn may run again when its process dies before it can tell, when Redis loses its memory, and where a fallback grants locks
// without Redis: then each process remembers for itself. Like Do, it joins ErrLost to the error when the lease was lost before fn
// returned, for then somebody else may have run it meanwhile. opts are those of Acquire.
func Once[T any](ctx context.Context, l Locker, key string, keep time.Duration, fn func(ctx context.Context) (T, error), opts ...Option) (value T, err error) {
	if keep < minResultKeep || keep > MaxKeep {
		return value, driver.Invalid("Once", keep, "5s to 744h")
	}
	if what := unwritable(reflect.TypeFor[T](), nil); what != "" {
		return value, fmt.Errorf("%w: Once of a %v: JSON cannot carry %s", ErrInvalidOption, reflect.TypeFor[T](), what)
	}
	lease, err := orNoLocker(l).Acquire(ctx, key, opts...)
	if busy := (*NotAcquiredError)(nil); errors.As(err, &busy) && busy.Completed && busy.Result != nil {
		if err := json.Unmarshal(busy.Result, &value); err != nil {
			return value, fmt.Errorf("latchkit: once %s: what was kept is no %T: %w", driver.Quote(key), value, err)
		}
		return value, nil
	}
	if err != nil {
		return value, err
	}
	err = lease.runAndRelease(ctx, func(work context.Context) error {
		made, err := fn(work)
		if err != nil {
			value = made
			return err
		}
		result, err := json.Marshal(&made)
		if err == nil {
			err = json.Unmarshal(result, &value)
		}
		if err == nil && len(result) > MaxResult {
			err = fmt.Errorf("%w: a value of %d bytes as JSON: allowed are up to 16 MiB", ErrInvalidOption, len(result))
		}
		if err != nil {
			value, result = made, nil
			err = fmt.Errorf("latchkit: once %s: done, but others will not have the value: %w", driver.Quote(key), err)
		}
		if cerr := lease.Complete(ctx, result, keep); errors.Is(cerr, ErrLost) {
			err = errors.Join(err, cerr)
		} // what could not be stored yet is the engine's to repeat
		return err
	})
	return value, err
}

// unwritable names what in t JSON can never write or read back; "" when there is nothing. within are the types around t.
func unwritable(t reflect.Type, within []reflect.Type) string {
	if slices.Contains(within, t) || marshals(t) || marshals(reflect.PointerTo(t)) {
		return ""
	}
	inStruct := slices.ContainsFunc(within, func(around reflect.Type) bool { return around.Kind() == reflect.Struct })
	within = append(within, t)
	switch t.Kind() {
	case reflect.Chan, reflect.Func, reflect.Complex64, reflect.Complex128, reflect.UnsafePointer:
		return "a " + t.String()
	case reflect.Interface:
		if t.NumMethod() > 0 {
			return "a " + t.String()
		}
	case reflect.Map:
		key := t.Key()
		isInteger := key.Kind() >= reflect.Int && key.Kind() <= reflect.Uintptr
		if key.Kind() != reflect.String && !isInteger && !key.Implements(reflect.TypeFor[encoding.TextMarshaler]()) {
			return "a " + t.String()
		}
		return unwritable(t.Elem(), within)
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return unwritable(t.Elem(), within)
	case reflect.Struct:
		fields := 0
		for i := range t.NumField() {
			field := t.Field(i)
			if !field.IsExported() && !field.Anonymous || field.Tag.Get("json") == "-" {
				continue
			}
			fields++
			empties := slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Interface, reflect.Slice, reflect.Map}, field.Type.Kind())
			if tag := field.Tag.Get("json"); strings.Contains(tag, ",omitzero") || empties && strings.Contains(tag, ",omitempty") {
				continue // it may always be left out
			}
			if what := unwritable(field.Type, within); what != "" {
				return what
			}
		}
		if fields == 0 && t.NumField() > 0 && !inStruct { // there it may be a sync.Mutex
			return "a " + t.String() + ", which exports no field"
		}
	}
	return ""
}

func marshals(t reflect.Type) bool {
	return t.Implements(reflect.TypeFor[json.Marshaler]()) || t.Implements(reflect.TypeFor[encoding.TextMarshaler]())
}
