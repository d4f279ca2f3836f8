package rpc

import (
	"context"
	"fmt"
	"strings"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/admit"
)

// source is the structure behind a [KeyFunc]. Combinators and interceptors need it, because a
// function alone reveals neither where its name ends nor whether it reads a stream's messages.
type source interface {
	// read returns the key, which is never empty, and the escaped value that Named would keep.
	read(ctx context.Context, method string, req any) (key, value string, err error)

	// messageParts returns the parts of the key that are read from the request message.
	messageParts(method string) []source
}

// errNotLocked is returned by a source for a method that needs no lock.
var errNotLocked = fmt.Errorf("%w: PerMethod has no key for this method", core.ErrInvalidKey)

// namedValue returns the key for a value that the client chose.
func namedValue(name, value string) (key, escaped string, err error) {
	escaped = admit.Escape(value)
	return name + ":" + escaped, escaped, nil
}

// customSource is a user's own function.
type customSource KeyFunc

func (c customSource) read(ctx context.Context, _ string, req any) (key, value string, err error) {
	if _, isMissing := req.(noMessage); !isMissing {
		key, err = c(ctx, req)
	}
	if err == nil && key == "" {
		err = admit.Missing("the key")
	}
	return key, admit.Escape(key), err
}

func (c customSource) messageParts(string) []source { return []source{c} }

type metadataSource struct {
	name   string // in lower case
	label  string // for errors
	values func(ctx context.Context, name string) ([]string, error)
}

func (m *metadataSource) read(ctx context.Context, _ string, _ any) (key, value string, err error) {
	values, err := m.values(ctx, m.name)
	if err != nil {
		return "", "", err
	}

	if m.name == "idempotency-key" {
		value, err = admit.IdempotencyKey(m.label, values...)
	} else {
		value, err = admit.Only(m.label, values...)
	}
	if err != nil {
		return "", "", err
	}
	return namedValue(m.name, value)
}

func (*metadataSource) messageParts(string) []source { return nil }

type namedSource struct {
	name string
	source
}

func (n namedSource) read(ctx context.Context, method string, req any) (key, value string, err error) {
	if _, value, err = n.source.read(ctx, method, req); err != nil {
		return "", "", err
	}
	return n.name + ":" + value, value, nil
}

type canonicalSource struct {
	canonical admit.Canonical
	source    source
}

func (c canonicalSource) read(ctx context.Context, method string, req any) (key, value string, err error) {
	s := c.source
	if methods, ok := s.(perMethodSource); ok && methods[method] != nil {
		s = methods[method]
	}

	key, value, err = s.read(ctx, method, req)
	if err != nil {
		return "", "", err
	}

	// The result of a user's function does not say where its name ends.
	if isCustom(s) {
		key, err = c.canonical.Key(key)
		return key, admit.Escape(key), err
	}

	prefix := strings.TrimSuffix(key, value)
	if value, err = c.canonical.Value(strings.TrimSuffix(prefix, ":"), value); err != nil {
		return "", "", err
	}
	return prefix + value, value, nil
}

// messageParts returns c itself, so that the later messages of a stream are compared in their
// canonical spelling.
func (c canonicalSource) messageParts(method string) []source {
	if len(c.source.messageParts(method)) == 0 {
		return nil
	}
	return []source{c}
}

// isCustom reports whether s returns the key of a user's function, without a name of its own.
func isCustom(s source) bool {
	switch s := s.(type) {
	case customSource:
		return true
	case canonicalSource:
		return isCustom(s.source)
	case optionalSource:
		return isCustom(s.source)
	default:
		return false
	}
}

// isJoin reports whether s returns a joined key, without a name of its own.
func isJoin(s source) bool {
	if optional, ok := s.(optionalSource); ok {
		s = optional.source
	}
	_, ok := s.(*joinedSource)
	return ok
}

type joinedSource struct {
	parts []source
	plan  admit.JoinPlan
}

func (j *joinedSource) read(ctx context.Context, method string, req any) (key, value string, err error) {
	key, err = j.plan.Read(func(i int) (string, error) {
		part, _, err := j.parts[i].read(ctx, method, req)
		return part, err
	}, nil)
	return key, admit.WithoutBraces(key), err
}

func (j *joinedSource) messageParts(method string) (parts []source) {
	for _, s := range j.parts {
		parts = append(parts, s.messageParts(method)...)
	}
	return parts
}

type perMethodSource map[string]source

func (p perMethodSource) read(ctx context.Context, method string, req any) (key, value string, err error) {
	s, ok := p[method]
	if !ok {
		return "", "", errNotLocked
	}
	return s.read(ctx, method, req)
}

func (p perMethodSource) messageParts(method string) []source {
	if s, ok := p[method]; ok {
		return s.messageParts(method)
	}
	return nil
}
