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

// Keyed returns a key function that produces "name:value", with the value escaped.
func Keyed[C comparable](name string, value Value[C]) Value[C] {
	return newKeyFunc(&keySource[C]{name: name, value: func(request C) (string, error) {
		v, err := value(request)
		if err == nil && v == "" {
			err = admit.Missing("the value of the key " + quoted(name))
		}
		return admit.Escape(v), err
	}})
}

// Join returns a key function that combines several keys by [core.JoinKey]. It stops at the first
// error, and at the first empty key, which would go unnoticed in the joined key.
func Join[C comparable, F ~func(C) (string, error)](keys []F) F {
	admit.RequireKeys("Join", keys)
	return newKeyFunc(&keySource[C]{isJoined: true, value: func(request C) (string, error) {
		parts := make([]string, len(keys))
		for i, key := range keys {
			part, err := key(request)
			if err != nil || part == "" {
				return "", err
			}
			parts[i] = part
		}
		return core.JoinKey(parts...), nil
	}})
}

// Named replaces the name of a key, or adds one to a joined key. The whole result of a user's own
// function becomes the value.
func Named[C comparable](name string, key Value[C]) Value[C] {
	admit.RequireName("Named", name)
	admit.RequireFunc("Named", key)

	source := sourceOf(key)
	if source == nil {
		return Keyed(name, key)
	}
	return newKeyFunc(&keySource[C]{name: name, isJoined: source.isJoined, value: func(request C) (string, error) {
		value, err := source.value(request)
		return admit.WithoutBraces(value), err
	}})
}

// keySource is a key function taken apart.
type keySource[C comparable] struct {
	name     string // empty for a joined key, unless Named gave it one
	isJoined bool
	value    Value[C] // returns the escaped value
}

// Error lets a keySource travel as the error of a key function. See newKeyFunc.
func (*keySource[C]) Error() string { return "latchkit: no request to read a key from" }

// newKeyFunc returns the key function for source.
//
// Named needs the value without its name, but a KeyFunc is a plain function that can only be
// called. So, when called with the zero request, the function returns its source as the error.
// sourceOf recognizes these functions by their code pointer, which inlining would duplicate.
//
//go:noinline
func newKeyFunc[C comparable](source *keySource[C]) Value[C] {
	return func(request C) (string, error) {
		var zero C
		if request == zero {
			return "", source
		}

		value, err := source.value(request)
		switch {
		case err != nil || value == "":
			return "", asKeyError(err)
		case source.name == "":
			return value, nil
		default:
			return source.name + ":" + value, nil
		}
	}
}

// sourceOf returns the source of a function made by newKeyFunc. For any other function it returns
// nil without calling it.
func sourceOf[C comparable](key Value[C]) *keySource[C] {
	if reflect.ValueOf(key).Pointer() != reflect.ValueOf(newKeyFunc[C](nil)).Pointer() {
		return nil
	}

	var zero C
	var source *keySource[C]
	_, err := key(zero)
	errors.As(err, &source)
	return source
}

// asKeyError marks the error of a user's own function as a bad key, so that RefusalOf treats it as
// the middleware does.
func asKeyError(err error) error {
	if err == nil {
		return nil
	}
	if keyErr := (*admit.KeyError)(nil); errors.As(err, &keyErr) {
		return err
	}
	return admit.Invalid("the request carries no usable key", err)
}

func quoted(s string) string { return strconv.Quote(s) }
