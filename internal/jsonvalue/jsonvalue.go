// Package jsonvalue stores Go values for core.Once and sqllock.Once, as encoding/json writes them.
// It adds two rules, against amounts and IDs that would change without an error:
//
//   - An opaque struct is refused. That is one which exports no field and hides numbers or strings,
//     as money{cents int64} does, unless it has methods that write and read it.
//   - An integer in an interface is refused if float64 cannot hold it.
//
// Errors name types and fields but never a value, because a stored result may be confidential.
package jsonvalue

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"strings"
)

// Check returns an error if T has a part that JSON cannot carry, whatever its value. Call it before
// the work that produces the value. Each type is examined once per process.
func Check[T any]() error { return checkType(reflect.TypeFor[T]()) }

// Encode returns v as JSON, and the value that [Decode] returns for that JSON. It returns an error
// if either step fails, if v breaks a rule of the package, or if a method of v panics.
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

	original := reflect.ValueOf(&v).Elem()
	decoded, err = decode[T](data, original)
	if err != nil {
		return nil, zero, err
	}

	if err := checkOpaque(original, data, &decoded); err != nil {
		return nil, zero, err
	}
	return data, decoded, nil
}

// Decode returns the value stored in data. After an error the value is the zero T.
func Decode[T any](data []byte) (T, error) { return decode[T](data, reflect.Value{}) }

// decode is Decode. original is the value that data was made from, or the zero Value if it is unknown.
func decode[T any](data []byte, original reflect.Value) (T, error) {
	var value, zero T
	if err := json.Unmarshal(data, &value); err != nil {
		return zero, &decodeError{reflect.TypeFor[T](), err}
	}
	if err := checkDigits(reflect.ValueOf(&value).Elem(), data, original); err != nil {
		return zero, fmt.Errorf("JSON would change this %v: %w", reflect.TypeFor[T](), err)
	}
	return value, nil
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
