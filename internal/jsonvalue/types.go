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
	jsonMarshaler = reflect.TypeFor[json.Marshaler]()
	textMarshaler = reflect.TypeFor[encoding.TextMarshaler]()
)

// typeInfo is what is known about a type and all the types that it refers to.
type typeInfo struct {
	err          error // why JSON cannot carry the type, or nil
	hasInterface bool  // a value may hold an interface
}

var typeInfos sync.Map // reflect.Type to typeInfo

func infoOf(t reflect.Type) typeInfo {
	if info, ok := typeInfos.Load(t); ok {
		return info.(typeInfo)
	}

	w := typeWalker{seen: map[position]bool{}}
	w.walk(position{t: t})
	typeInfos.Store(t, w.typeInfo)
	return w.typeInfo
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
	typeInfo
	seen map[position]bool
}

func (w *typeWalker) walk(p position) {
	t := p.t
	if w.seen[p] || marshals(t) || marshals(reflect.PointerTo(t)) {
		return
	}
	w.seen[p] = true

	switch t.Kind() {
	case reflect.Chan, reflect.Func, reflect.Complex64, reflect.Complex128, reflect.UnsafePointer:
		w.reject(p, "")
	case reflect.Interface:
		w.hasInterface = true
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
	stored, hidden := 0, 0
	for _, f := range fieldsOf(p.t) {
		if f.hidden {
			hidden++
			continue
		}
		stored++
		w.walk(position{t: f.Type, inStruct: true, mayBeNil: p.mayBeNil, omitted: p.omitted || isOmittedWhenEmpty(f)})
	}

	// A field that may be nil does no harm until it is set, and Encode notices that.
	if stored == 0 && hidden > 0 && !p.mayBeNil {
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

var structFields sync.Map // reflect.Type to []field

// fieldsOf returns the fields of t, without those that are tagged `json:"-"` or hold no data.
func fieldsOf(t reflect.Type) []field {
	if fields, ok := structFields.Load(t); ok {
		return fields.([]field)
	}

	var fields []field
	for i := range t.NumField() {
		f := t.Field(i)
		if f.Tag.Get("json") == "-" || isBookkeeping(t, f) {
			continue
		}
		fields = append(fields, field{f, !f.IsExported() && !embedsStruct(f)})
	}
	structFields.Store(t, fields)
	return fields
}

var syncTypes = []reflect.Type{
	reflect.TypeFor[sync.Mutex](), reflect.TypeFor[sync.RWMutex](), reflect.TypeFor[sync.Once](), reflect.TypeFor[sync.WaitGroup](),
}

// isBookkeeping reports whether f, a field of owner, holds nothing that a program reads as data.
func isBookkeeping(owner reflect.Type, f reflect.StructField) bool {
	if !f.IsExported() && f.Type.Size() == 0 || slices.Contains(syncTypes, withoutPointer(f.Type)) {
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
