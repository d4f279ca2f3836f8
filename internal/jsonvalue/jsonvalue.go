// Package jsonvalue stores Go values as JSON for core.Once and sqllock.Once. A value survives
// unchanged, or the caller gets an error.
//
// These differences do not count as a change:
//
//   - A field tagged `json:"-"` is left out, and so is the state of a mutex or a protobuf message.
//   - A type with its own MarshalJSON or MarshalText decides what its value is.
//   - An empty slice or map may come back as nil.
//   - What an interface holds comes back in JSON's generic types, such as float64 for a number,
//     provided that no digit is lost.
//
// Errors name types and fields but never a value, because a stored result may be confidential.
package jsonvalue

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"strings"
)

// Check returns an error if T has a part that JSON cannot carry, whatever its value. Call it before
// the work that produces the value. Each type is examined once per process.
func Check[T any]() error { return infoOf(reflect.TypeFor[T]()).err }

// Encode returns v as JSON, and the value that [Decode] returns for that JSON. It returns an error
// if that value differs from v, or if a method of v panics.
func Encode[T any](v T) (data []byte, decoded T, err error) {
	var zero T

	// The work that produced v is done. After a panic core.Once would free its key and run it again.
	defer func() {
		if p := recover(); p != nil {
			data, decoded = nil, zero
			err = fmt.Errorf("JSON cannot carry this %v: panic: %s", reflect.TypeFor[T](), describePanic(p))
		}
	}()

	// Marshal through a pointer, so that methods with pointer receivers are found.
	data, err = json.Marshal(&v)
	if err != nil {
		return nil, zero, fmt.Errorf("JSON cannot carry this %v: %w", reflect.TypeFor[T](), err)
	}

	decoded, err = Decode[T](data)
	if err != nil {
		return nil, zero, err
	}

	if c := compare(reflect.ValueOf(&v).Elem(), reflect.ValueOf(&decoded).Elem()); c != nil {
		return nil, zero, c.errorIn(reflect.TypeFor[T]())
	}
	return data, decoded, nil
}

// Decode returns the value stored in data. After an error the value is the zero T.
func Decode[T any](data []byte) (T, error) {
	var value, zero T
	t := reflect.TypeFor[T]()
	if err := json.Unmarshal(data, &value); err != nil {
		return zero, &decodeError{t, err}
	}
	if !infoOf(t).hasInterface {
		return value, nil
	}

	// A number in an interface has become a float64. Decode again with the digits kept, to see
	// whether any were lost.
	var exact T
	if err := unmarshalExact(data, &exact); err != nil {
		return zero, &decodeError{t, err}
	}
	if c := compare(reflect.ValueOf(&exact).Elem(), reflect.ValueOf(&value).Elem()); c != nil {
		return zero, c.errorIn(t)
	}
	return value, nil
}

// unmarshalExact is json.Unmarshal, except that a number in an interface becomes a json.Number.
func unmarshalExact(data []byte, target any) error {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	return decoder.Decode(target)
}

// describePanic returns the text of a runtime error. Of any other panic it returns only the type,
// because the text may quote the value.
func describePanic(p any) string {
	if err, ok := p.(runtime.Error); ok {
		return err.Error()
	}
	return fmt.Sprintf("a value of type %T", p)
}

// decodeError wraps an error of json.Unmarshal, whose own text may quote the value.
type decodeError struct {
	target reflect.Type
	err    error
}

func (e *decodeError) Error() string {
	text := fmt.Sprintf("the JSON does not decode as type %v", e.target)

	var mismatch *json.UnmarshalTypeError
	if !errors.As(e.err, &mismatch) {
		return fmt.Sprintf("%s (%T)", text, e.err)
	}

	kind, _, _ := strings.Cut(mismatch.Value, " ") // "number 300" has the value after the kind
	text += fmt.Sprintf(": type %v cannot hold this JSON %s", mismatch.Type, kind)
	if mismatch.Field != "" {
		text += " in field " + mismatch.Field
	}
	return text
}

func (e *decodeError) Unwrap() error { return e.err }
