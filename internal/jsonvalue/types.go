package jsonvalue

import (
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
)

var (
	jsonMarshaler   = reflect.TypeFor[json.Marshaler]()
	jsonUnmarshaler = reflect.TypeFor[json.Unmarshaler]()
	textMarshaler   = reflect.TypeFor[encoding.TextMarshaler]()
	textUnmarshaler = reflect.TypeFor[encoding.TextUnmarshaler]()
)

var typeErrors sync.Map // reflect.Type to error, which may be nil

// checkType returns why JSON cannot carry t or a type that it refers to, or nil.
func checkType(t reflect.Type) error {
	if known, ok := typeErrors.Load(t); ok {
		err, _ := known.(error)
		return err
	}

	w := typeWalker{seen: map[position]bool{}}
	w.walk(position{t: t})
	typeErrors.Store(t, w.err)
	return w.err
}

// position is a type and the way in which a value contains it.
type position struct {
	t        reflect.Type
	inStruct bool // it is within a struct field
	mayBeNil bool // that field reaches it through a pointer, slice or map
	omitted  bool // that field is left out when it is empty
}

// typeWalker visits each position once, so types that refer to each other cost linear time.
type typeWalker struct {
	err  error
	seen map[position]bool
}

func (w *typeWalker) walk(p position) {
	t := p.t
	if w.seen[p] || shapeOf(t).marshals || shapeOf(t).pointerMarshals {
		return
	}
	w.seen[p] = true

	switch t.Kind() {
	case reflect.Chan, reflect.Func, reflect.Complex64, reflect.Complex128, reflect.UnsafePointer:
		w.reject(p, "")
	case reflect.Interface:
		if t.NumMethod() > 0 {
			w.reject(p, ", which is an interface with methods")
		}
	case reflect.Map:
		if !isMapKey(t.Key()) {
			w.reject(p, ", whose keys are not strings or integers")
		}
		fallthrough
	case reflect.Pointer, reflect.Slice:
		p.mayBeNil = p.inStruct
		fallthrough
	case reflect.Array:
		p.t = t.Elem()
		w.walk(p)
	case reflect.Struct:
		w.walkFields(p)
	}
}

func (w *typeWalker) walkFields(p position) {
	s := shapeOf(p.t)
	for _, f := range s.fields {
		if !f.hidden {
			w.walk(position{t: f.Type, inStruct: true, mayBeNil: p.mayBeNil, omitted: p.omitted || isOmittedWhenEmpty(f)})
		}
	}

	// A field that may be nil does no harm until it is set, and Encode notices that.
	if s.isOpaque && !p.mayBeNil {
		w.reject(p, ", which exports no field")
	}
}

// reject records the first part that JSON cannot carry, unless values can leave it out.
func (w *typeWalker) reject(p position, why string) {
	if w.err == nil && !p.omitted {
		w.err = fmt.Errorf("JSON cannot carry type %v%s", p.t, why)
	}
}

// field is a struct field that is part of the struct's value.
type field struct {
	reflect.StructField
	hidden bool // JSON does not see it
}

// shape is what JSON sees of one type.
type shape struct {
	marshals, pointerMarshals bool // the type, or a pointer to it, has a method that writes it
	unmarshals                bool // a pointer to it has a method that reads it
	hasNestedParts            bool // it has fields, or elements that have parts

	fields   []field // of a struct
	isOpaque bool    // it is a struct that exports no field, and hides numbers or strings
}

var shapes sync.Map // reflect.Type to *shape

func shapeOf(t reflect.Type) *shape {
	if s, ok := shapes.Load(t); ok {
		return s.(*shape)
	}

	pointer := reflect.PointerTo(t)
	s := &shape{
		marshals:        marshals(t),
		pointerMarshals: marshals(pointer),
		unmarshals:      pointer.Implements(jsonUnmarshaler) || pointer.Implements(textUnmarshaler),
	}
	switch t.Kind() {
	case reflect.Struct:
		s.fields, s.hasNestedParts = fieldsOf(t), true
		exportsField := slices.ContainsFunc(s.fields, func(f field) bool { return !f.hidden })
		s.isOpaque = !exportsField && holdsNumbersOrStrings(t, map[reflect.Type]bool{})
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		s.hasNestedParts = hasParts(t.Elem().Kind())
	}
	shapes.Store(t, s)
	return s
}

// holdsNumbersOrStrings reports whether t is or contains such a type. What interfaces hold is
// unknown and does not count, and neither do their names in a map of metadata.
func holdsNumbersOrStrings(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return false
	}
	seen[t] = true

	switch kind := t.Kind(); kind {
	case reflect.Struct:
		return slices.ContainsFunc(fieldsOf(t), func(f field) bool { return holdsNumbersOrStrings(f.Type, seen) })
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return holdsNumbersOrStrings(t.Elem(), seen)
	case reflect.Map:
		return t.Elem().Kind() != reflect.Interface && (holdsNumbersOrStrings(t.Key(), seen) || holdsNumbersOrStrings(t.Elem(), seen))
	default:
		return kind == reflect.String || (kind >= reflect.Int && kind <= reflect.Complex128)
	}
}

// fieldsOf returns the fields of t, without those that are tagged `json:"-"` or hold no data.
func fieldsOf(t reflect.Type) []field {
	var fields []field
	for i := range t.NumField() {
		f := t.Field(i)
		if f.Tag.Get("json") == "-" || isBookkeeping(t, f) {
			continue
		}
		fields = append(fields, field{f, !f.IsExported() && !embedsStruct(f)})
	}
	return fields
}

var syncTypes = []reflect.Type{
	reflect.TypeFor[sync.Mutex](), reflect.TypeFor[sync.RWMutex](), reflect.TypeFor[sync.Once](), reflect.TypeFor[sync.WaitGroup](),
}

// isBookkeeping reports whether f, a field of owner, holds nothing that a program reads as data.
func isBookkeeping(owner reflect.Type, f reflect.StructField) bool {
	if (!f.IsExported() && f.Type.Size() == 0) || slices.Contains(syncTypes, withoutPointer(f.Type)) {
		return true
	}

	// Messages are recognized by their method, because core does not import protobuf.
	_, isMessage := reflect.PointerTo(owner).MethodByName("ProtoReflect")
	return isMessage && slices.Contains([]string{"state", "sizeCache", "unknownFields"}, f.Name)
}

func embedsStruct(f reflect.StructField) bool {
	return f.Anonymous && withoutPointer(f.Type).Kind() == reflect.Struct
}

func withoutPointer(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}

func isOmittedWhenEmpty(f field) bool {
	options := strings.Split(f.Tag.Get("json"), ",")[1:]
	switch f.Type.Kind() {
	case reflect.Pointer, reflect.Interface, reflect.Slice, reflect.Map:
		return slices.Contains(options, "omitzero") || slices.Contains(options, "omitempty")
	default:
		return slices.Contains(options, "omitzero")
	}
}

func isMapKey(t reflect.Type) bool {
	isInteger := t.Kind() >= reflect.Int && t.Kind() <= reflect.Uintptr
	return t.Kind() == reflect.String || isInteger || t.Implements(textMarshaler)
}

// marshals reports whether t has a method that JSON uses instead of looking at its contents.
func marshals(t reflect.Type) bool {
	return t.Implements(jsonMarshaler) || t.Implements(textMarshaler)
}
