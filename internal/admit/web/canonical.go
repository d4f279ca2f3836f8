package web

import (
	"errors"

	"github.com/latchkit/latchkit/internal/admit"
)

// Canonical returns a key function that writes the value of key in the canonical form of kind, and
// rejects a value that is not of that kind. It panics if key was made by [Join].
func Canonical[C comparable](kind admit.Canonical, key Value[C]) Value[C] {
	admit.RequireFunc(kind.Name, key)

	source := sourceOf(key)
	switch {
	case source == nil:
		return canonicalCustom(kind, key)
	case source.isCustom:
		return Optional(canonicalCustom(kind, key))
	case source.isJoined:
		panic("latchkit: " + kind.Name + ": a joined key has several values; apply " + kind.Name + " to its parts")
	}

	return newKeyFunc(&keySource[C]{name: source.name, isOptional: source.isOptional, value: func(request C) (string, error) {
		value, err := source.value(request)
		if err == nil {
			return kind.Value(source.name, value)
		}

		// Values that differ only in their spelling, such as 42 and 042, are not ambiguous here.
		var keyErr *admit.KeyError
		if errors.As(err, &keyErr) {
			if value, ok := commonValue(kind, keyErr.Values); ok {
				return value, nil
			}
		}
		return "", err
	}})
}

// canonicalCustom is Canonical for a user's own function.
func canonicalCustom[C comparable](kind admit.Canonical, key Value[C]) Value[C] {
	return func(request C) (string, error) {
		k, err := key(request)
		if err != nil || k == "" {
			return "", asKeyError(err)
		}
		return kind.Key(k)
	}
}

// commonValue returns the canonical form of values if they all have the same one.
func commonValue(kind admit.Canonical, values []string) (common string, ok bool) {
	for i, value := range values {
		if value == "" && i > 0 { // As in admit.Only.
			continue
		}
		canonical, err := kind.Value("", admit.Escape(value))
		if err != nil || common != "" && canonical != common {
			return "", false
		}
		common = canonical
	}
	return common, common != ""
}
