package admit

import (
	"cmp"
	"errors"
	"slices"

	"github.com/latchkit/latchkit/core"
)

// ErrNoKey is the error of an optional key function whose value is absent. The adapter then lets the
// request pass; see [Guard.Pass].
var ErrNoKey error = Missing("the optional key")

// IsAbsent reports whether err says only that the request does not contain a value.
func IsAbsent(err error) bool {
	if err == nil {
		return false // avoids the allocation of errors.As
	}
	var keyErr *KeyError
	return errors.As(err, &keyErr) && keyErr.Absent
}

// MissingHere is [Missing] for a value that handlers also read from other places, which have the
// values elsewhere. If one of those is set, the value does not count as absent. Otherwise a client
// could skip an optional lock by moving the value.
func MissingHere(what string, elsewhere []string) *KeyError {
	if slices.ContainsFunc(elsewhere, func(value string) bool { return value != "" }) {
		return Invalid(what+" is missing or empty, but the request sets that name in another place or spelling", nil)
	}
	return Missing(what)
}

// Part describes one part of a joined key.
type Part struct {
	IsOptional bool // it may return ErrNoKey
	IsJoined   bool // it has parts of its own
}

// JoinPlan is the order in which the parts of a joined key are read. The optional parts come first,
// so that a request without a key is not refused for lacking the others, such as a user.
type JoinPlan struct{ optional, required []int }

// PlanJoin returns the plan for parts.
func PlanJoin(parts []Part) JoinPlan {
	var plan JoinPlan
	var nested []int // optional, but they may have required parts
	for i, part := range parts {
		switch {
		case !part.IsOptional:
			plan.required = append(plan.required, i)
		case part.IsJoined:
			nested = append(nested, i)
		default:
			plan.optional = append(plan.optional, i)
		}
	}
	plan.optional = append(plan.optional, nested...)
	return plan
}

// IsOptional reports whether the joined key has an optional part.
func (p JoinPlan) IsOptional() bool { return len(p.optional) > 0 }

// Read returns the joined key, or "" if a part is empty, which would go unnoticed in the result. read
// returns part i. beforeRequired may be nil, and is called once all optional parts are present.
func (p JoinPlan) Read(read func(i int) (string, error), beforeRequired func() error) (string, error) {
	parts := make([]string, len(p.optional)+len(p.required))

	// An absent part outweighs the error of another, so that the order of the parts does not matter.
	var firstErr error
	hasEmptyPart := false
	for _, i := range p.optional {
		part, err := read(i)
		if errors.Is(err, ErrNoKey) {
			return "", err
		}
		parts[i], firstErr = part, cmp.Or(firstErr, err)
		hasEmptyPart = hasEmptyPart || part == ""
	}
	if firstErr != nil || hasEmptyPart {
		return "", firstErr
	}

	if beforeRequired != nil {
		if err := beforeRequired(); err != nil {
			return "", err
		}
	}

	for _, i := range p.required {
		part, err := read(i)
		if err != nil || part == "" {
			return "", err
		}
		parts[i] = part
	}
	return core.JoinKey(parts...), nil
}
