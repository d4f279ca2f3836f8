package grpclock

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

// Field is the value of a field of the request, by its names in the .proto file with dots between them: Field("order.id")
// gives "order.id:42". It may be a string, bytes, an integer, an enum (its number) or a bool, in messages of proto2,
// proto3 or an edition, nested, and a member of a oneof.
//
// INVALID_ARGUMENT: the field, or a message on the way to it, is not set, or it is an empty string. Where the
// .proto file tracks no presence (a proto3 field that is neither optional nor in a oneof) zero and false are the same as
// not set. INTERNAL: the request's type has no such field, or it is of another kind, repeated or a map.
func Field(path string) KeyFunc {
	f := &field{path: path, what: fmt.Sprintf("field %q", path)}
	for segment := range strings.SplitSeq(path, ".") {
		name := protoreflect.Name(segment)
		if !name.IsValid() {
			panic(fmt.Sprintf(`grpclock: Field(%q): no path such as "order.id"`, path))
		}
		f.names = append(f.names, name)
	}
	return keyFunc(f)
}

type field struct {
	path  string
	what  string // for messages
	names []protoreflect.Name
}

func (f *field) inMessage(string) []source { return []source{f} }

func (f *field) read(_ context.Context, _ string, req any) (key, value string, err error) {
	message := protobuf(req)
	if message == nil {
		return "", "", f.misuse("is asked of a %T, which is no protobuf message", req)
	}
	m := message.ProtoReflect()
	request := m.Descriptor().FullName()
	for i, name := range f.names {
		fd, last := m.Descriptor().Fields().ByName(name), i == len(f.names)-1
		switch {
		case fd == nil || !last && fd.Message() == nil: // what a service meets whose other methods have other messages
			return "", "", f.misuse("is not declared in %s: lock only the methods that have it, by WithMethods", request)
		case fd.Cardinality() == protoreflect.Repeated:
			return "", "", f.misuse("of %s is repeated, so it is no key", request)
		case !last:
			m = m.Get(fd).Message() // an empty one where none is set
		case !usable(fd.Kind()):
			return "", "", f.misuse("of %s is a %v, so it is no key", request, fd.Kind())
		case m.Has(fd): // false for the zero of a field without presence; an empty string may be set and is no key all the same
			value = text(fd, m.Get(fd))
		}
	}
	if value == "" {
		return "", "", admit.Missing(f.what)
	}
	return keyOf(f.path, value)
}

// protobuf returns a message as those are today, for older code has made some of another kind. Nil: it is none.
func protobuf(message any) proto.Message {
	switch m := message.(type) {
	case proto.Message:
		return m
	case protoadapt.MessageV1:
		return protoadapt.MessageV2Of(m)
	}
	return nil
}

func (f *field) misuse(format string, args ...any) error {
	return &admit.KeyError{Reason: admit.Misuse, Text: f.what + " " + fmt.Sprintf(format, args...)}
}

func usable(kind protoreflect.Kind) bool {
	switch kind {
	case protoreflect.MessageKind, protoreflect.GroupKind, protoreflect.FloatKind, protoreflect.DoubleKind:
		return false
	}
	return true
}

func text(fd protoreflect.FieldDescriptor, v protoreflect.Value) string {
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
