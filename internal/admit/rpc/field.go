package rpc

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/latchkit/latchkit/internal/admit"
)

// Field returns a key function that reads the field of the request at a dotted path.
func (f *Framework) Field(path string) KeyFunc {
	s := &fieldSource{path: path, label: fmt.Sprintf("field %q", path)}
	for segment := range strings.SplitSeq(path, ".") {
		name := protoreflect.Name(segment)
		if !name.IsValid() {
			panic(fmt.Sprintf(`%s: Field(%q): must be a path of field names such as "order.id"`, f.Package, path))
		}
		s.names = append(s.names, name)
	}
	return f.keyFunc(s)
}

type fieldSource struct {
	path  string
	label string // for errors
	names []protoreflect.Name
}

func (f *fieldSource) messageParts(string) []source { return []source{f} }

func (f *fieldSource) read(_ context.Context, _ string, req any) (key, value string, err error) {
	if _, isMissing := req.(noMessage); isMissing {
		return "", "", admit.Missing(f.label)
	}

	message := asMessage(req)
	if message == nil {
		return "", "", f.misuse("cannot be read from a %T, which is not a protobuf message", req)
	}

	m := message.ProtoReflect()
	requestType := m.Descriptor().FullName()
	for i, name := range f.names {
		fd := m.Descriptor().Fields().ByName(name)
		isLast := i == len(f.names)-1

		switch {
		case fd == nil || !isLast && fd.Message() == nil:
			// The usual cause is a server-wide interceptor and a method with another request type.
			return "", "", f.misuse("is not declared in %s: use WithMethods to lock only the methods that have it", requestType)
		case fd.Cardinality() == protoreflect.Repeated:
			return "", "", f.misuse("of %s is repeated and cannot be a key", requestType)
		case !isLast:
			m = m.Get(fd).Message() // An unset message reads as an empty one.
		case !canBeKey(fd.Kind()):
			return "", "", f.misuse("of %s is a %v and cannot be a key", requestType, fd.Kind())
		case m.Has(fd): // False for the zero value of a field without presence.
			value = formatValue(fd, m.Get(fd))
		}
	}

	if value == "" {
		return "", "", admit.Missing(f.label)
	}
	return namedValue(f.path, value)
}

func (f *fieldSource) misuse(format string, args ...any) error {
	return &admit.KeyError{Reason: admit.Misuse, Text: f.label + " " + fmt.Sprintf(format, args...)}
}

// asMessage returns v as a protobuf message, or nil if it is not one. It accepts messages generated
// for the first protobuf API.
func asMessage(v any) proto.Message {
	switch m := v.(type) {
	case proto.Message:
		return m
	case protoadapt.MessageV1:
		return protoadapt.MessageV2Of(m)
	}
	return nil
}

func canBeKey(kind protoreflect.Kind) bool {
	switch kind {
	case protoreflect.MessageKind, protoreflect.GroupKind, protoreflect.FloatKind, protoreflect.DoubleKind:
		return false
	}
	return true
}

func formatValue(fd protoreflect.FieldDescriptor, v protoreflect.Value) string {
	switch fd.Kind() {
	case protoreflect.StringKind:
		return v.String()
	case protoreflect.BytesKind:
		return string(v.Bytes())
	case protoreflect.BoolKind:
		return strconv.FormatBool(v.Bool())
	case protoreflect.EnumKind:
		return strconv.FormatInt(int64(v.Enum()), 10)
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind, protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return strconv.FormatUint(v.Uint(), 10)
	default:
		return strconv.FormatInt(v.Int(), 10)
	}
}
