package rpc

import (
	"context"
	"errors"

	"github.com/latchkit/latchkit/internal/admit"
)

// Optional returns a key function that gives the keys of key, and [admit.ErrNoKey] if the value is
// absent or empty.
func (f *Framework) Optional(key KeyFunc) KeyFunc {
	return f.keyFunc(newOptionalSource(f.sourceOf("Optional", key)))
}

// newOptionalSource keeps a PerMethod outermost, where canonicalSource looks for it.
func newOptionalSource(s source) source {
	switch s := s.(type) {
	case optionalSource:
		return s
	case perMethodSource:
		methods := make(perMethodSource, len(s))
		for method, key := range s {
			methods[method] = newOptionalSource(key)
		}
		return methods
	default:
		return optionalSource{s}
	}
}

type optionalSource struct{ source }

func (o optionalSource) read(ctx context.Context, method string, req any) (key, value string, err error) {
	key, value, err = o.source.read(ctx, method, req)
	if admit.IsAbsent(err) {
		return "", "", admit.ErrNoKey
	}
	return key, value, err
}

// describePart describes s as a part of a Join, for any method.
func describePart(s source) (part admit.Part) {
	switch s := s.(type) {
	case optionalSource:
		return admit.Part{IsOptional: true, IsJoined: describePart(s.source).IsJoined}
	case *joinedSource:
		return admit.Part{IsOptional: s.plan.IsOptional(), IsJoined: true}
	case namedSource:
		return describePart(s.source)
	case canonicalSource:
		return describePart(s.source)
	case perMethodSource:
		for _, key := range s {
			p := describePart(key)
			part.IsOptional, part.IsJoined = part.IsOptional || p.IsOptional, part.IsJoined || p.IsJoined
		}
	}
	return part
}

// noMessage is passed in place of a request for a stream that has ended without one. Every value
// that is read from messages is absent from it.
type noMessage struct{}

// lacksOptionalKey reports whether an optional part of the stream's key is absent from req.
func (s *Stream) lacksOptionalKey(req any) bool {
	_, _, err := s.server.key.read(s.parent, s.method, req)
	return errors.Is(err, admit.ErrNoKey)
}
