package rpc

import (
	"maps"
	"slices"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/admit"
)

// nameLocks makes guard name its locks after key. It builds the options of each method of a
// PerMethod in advance, so that a call allocates none.
func nameLocks(guard *admit.Guard, key source) {
	guard.AcquireByOperation = map[string][]core.Option{}
	for _, method := range listedMethods(key) {
		guard.AcquireByOperation[method] = admit.WithName(lockName(key, method), guard.Acquire)
	}
	guard.Acquire = admit.WithName(lockName(key, ""), guard.Acquire)
}

// lockName returns what spans call the lock of a method, or "" for a user's own function.
func lockName(s source, method string) string {
	switch s := s.(type) {
	case *fieldSource:
		return s.path
	case *metadataSource:
		return s.name
	case namedSource:
		return s.name
	case canonicalSource:
		return lockName(s.source, method)
	case optionalSource:
		return lockName(s.source, method)
	case perMethodSource:
		return lockName(s[method], method)
	case *joinedSource:
		names := make([]string, len(s.parts))
		for i, part := range s.parts {
			names[i] = lockName(part, method)
		}
		return admit.JoinNames(names)
	default:
		return ""
	}
}

// listedMethods returns the methods for which s may have a lock name of their own.
func listedMethods(s source) (methods []string) {
	switch s := s.(type) {
	case canonicalSource:
		return listedMethods(s.source)
	case optionalSource:
		return listedMethods(s.source)
	case perMethodSource:
		return slices.Collect(maps.Keys(s))
	case *joinedSource:
		for _, part := range s.parts {
			methods = append(methods, listedMethods(part)...)
		}
	}
	return methods
}
