package web

import (
	"cmp"
	"errors"
	"reflect"
	"strconv"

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

// Join returns a key function that combines several keys; see [admit.JoinPlan].
func Join[C comparable, F ~func(C) (string, error)](keys []F) F {
	admit.RequireKeys("Join", keys)

	parts := make([]Value[C], len(keys))
	for i, key := range keys {
		parts[i] = key
	}
	return join(parts, nil)
}

// join is Join with a function, or nil, to call between the optional parts and the others.
func join[C comparable](parts []Value[C], beforeRequired func(C) error) Value[C] {
	described, names := make([]admit.Part, len(parts)), make([]string, len(parts))
	for i, part := range parts {
		if source := sourceOf(part); source != nil {
			described[i] = admit.Part{IsOptional: source.isOptional, IsJoined: source.isJoined}
			names[i] = source.lockName()
		}
	}

	plan := admit.PlanJoin(described)
	source := &keySource[C]{joinedName: admit.JoinNames(names), isJoined: true, isOptional: plan.IsOptional(), parts: parts}
	source.value = func(request C) (string, error) {
		var before func() error
		if beforeRequired != nil {
			before = func() error { return beforeRequired(request) }
		}
		return plan.Read(func(i int) (string, error) { return parts[i](request) }, before)
	}
	return newKeyFunc(source)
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

	escape := admit.WithoutBraces
	if source.isCustom {
		escape = admit.Escape
	}
	named := &keySource[C]{name: name, isJoined: source.isJoined, isOptional: source.isOptional}
	named.value = func(request C) (string, error) {
		value, err := source.value(request)
		return escape(value), err
	}
	return newKeyFunc(named)
}

// keySource is a key function taken apart.
type keySource[C comparable] struct {
	name       string   // empty for a joined or custom key, unless Named gave it one
	joinedName string   // the lock name of a joined key; it is no part of the key
	value      Value[C] // returns the escaped value
	isJoined   bool
	isOptional bool       // value may return admit.ErrNoKey
	isCustom   bool       // value returns the whole key of a user's optional function, unescaped
	parts      []Value[C] // set only if the key function is the result of Join itself
}

// lockName returns what spans call the lock, or "" for a user's own function.
func (s *keySource[C]) lockName() string { return cmp.Or(s.name, s.joinedName) }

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
	return &admit.KeyError{Reason: admit.BadKey, Text: "the request carries no usable key", Cause: err, IsCustom: true}
}

func quoted(s string) string { return strconv.Quote(s) }
