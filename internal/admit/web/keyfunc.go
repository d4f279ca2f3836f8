package web

import (
	"errors"
	"reflect"
	"strconv"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/admit"
)

// Value reads a value from a request of type C.
type Value[C comparable] = func(C) (string, error)

// Keyed makes the key function "name:value".
func Keyed[C comparable](name string, value Value[C]) Value[C] {
	return keyFunc(name+":", func(request C) (string, error) {
		v, err := value(request)
		if err == nil && v == "" {
			err = admit.Missing("the value of the key " + quoted(name))
		}
		return admit.Escape(v), err
	})
}

// Join makes one key of several, unambiguously: see core.JoinKey. The first error wins, and so does the first empty key:
// it would not show in the whole.
func Join[C comparable, F ~func(C) (string, error)](keys []F) F {
	admit.RequireKeys("Join", keys)
	return keyFunc("", func(request C) (string, error) {
		parts := make([]string, len(keys))
		for i, key := range keys {
			part, err := key(request)
			if err != nil || part == "" {
				return "", err
			}
			parts[i] = part
		}
		return core.JoinKey(parts...), nil
	})
}

// Named gives the key another name, or one to a key of Join. The result of any other function is a value as a whole.
func Named[C comparable](name string, key Value[C]) Value[C] {
	admit.RequireName("Named", name)
	admit.RequireFunc("Named", key)
	ours := sourceOf(key)
	if ours == nil {
		return Keyed(name, key)
	}
	return keyFunc(name+":", func(request C) (string, error) {
		value, err := ours.value(request)
		return admit.WithoutBraces(value), err
	})
}

// keyFunc makes a key function. Named needs the value without its name, but can only call a key function: so ours, called
// with the zero request, return an error that holds the value's reader. sourceOf knows ours by their code, and calls no
// others: so the compiler must not copy that code into keyFunc's callers.
//
//go:noinline
func keyFunc[C comparable](prefix string, value Value[C]) Value[C] {
	return func(request C) (string, error) {
		var nobody C
		if request == nobody {
			return "", &source[C]{value}
		}
		v, err := value(request)
		if err != nil || v == "" {
			return "", err
		}
		return prefix + v, nil
	}
}

// source is a key without its name. The value is escaped.
type source[C comparable] struct{ value Value[C] }

func (*source[C]) Error() string { return "latchkit: no request to read a key from" }

// sourceOf returns the source of a key function that keyFunc has made, and nil for any other, which is not called.
func sourceOf[C comparable](key Value[C]) (s *source[C]) {
	if reflect.ValueOf(key).Pointer() == reflect.ValueOf(keyFunc[C]("", nil)).Pointer() {
		var nobody C
		_, err := key(nobody)
		_ = errors.As(err, &s)
	}
	return s
}

func quoted(s string) string { return strconv.Quote(s) }
