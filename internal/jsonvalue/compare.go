package jsonvalue

import (
	"bytes"
	"encoding"
	"encoding/json"
	"fmt"
	"math/big"
	"reflect"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// change is the first difference between a value and what JSON makes of it.
type change struct {
	path string // such as .Items[].Price, without indexes and map keys, which may be confidential
	why  string
}

// under puts step in front of the path. It returns nil if c is nil.
func (c *change) under(step string) *change {
	if c != nil {
		c.path = step + c.path
	}
	return c
}

func (c *change) errorIn(t reflect.Type) error {
	return fmt.Errorf("JSON would change (%v)%s: %s", t, c.path, c.why)
}

func changedIf(differs bool) *change {
	if differs {
		return &change{why: "it decodes as another value"}
	}
	return nil
}

// compare returns how after differs from before, or nil. Both have the same type. It follows only
// what json.Marshal follows, so it meets no cycle.
func compare(before, after reflect.Value) *change {
	if before.Kind() == reflect.Interface {
		return compareInterfaces(before.Elem(), after.Elem())
	}
	if before.Kind() == reflect.Pointer {
		if before.IsNil() || after.IsNil() {
			return changedIf(before.IsNil() != after.IsNil() && !isNull(before))
		}
		return compare(before.Elem(), after.Elem())
	}
	if marshalsItself(before) {
		// omitzero leaves out a zero time in any location.
		bothZeroTimes := isZeroTime(before) && isZeroTime(after)
		return changedIf(!bothZeroTimes && !bytes.Equal(marshal(before), marshal(after)))
	}

	switch before.Kind() {
	case reflect.Struct:
		return compareStructs(before, after)
	case reflect.Slice, reflect.Array:
		return compareLists(before, after)
	case reflect.Map:
		return compareMaps(before, after)
	case reflect.Func: // only a nil one is left out instead of being an error
		return nil
	case reflect.String:
		if !utf8.ValidString(before.String()) {
			return &change{why: "the string is not valid UTF-8; use []byte"}
		}
		// An empty json.Number is written as 0.
		return changedIf(!before.Equal(after) && (before.Type() != numberType || !before.IsZero()))
	default:
		return changedIf(!before.Equal(after))
	}
}

func compareStructs(before, after reflect.Value) *change {
	for _, f := range fieldsOf(before.Type()) {
		b, a := before.Field(f.Index[0]), after.Field(f.Index[0])

		switch {
		case !f.hidden:
			if c := compare(b, a); c != nil {
				return c.under("." + f.Name)
			}
		case !isEmpty(b) && !isRestored(b, a):
			return &change{"." + f.Name, "the field is not exported; export it, or tag it `json:\"-\"` to leave it out"}
		}
	}
	return nil
}

func isEmpty(v reflect.Value) bool {
	if v.Kind() == reflect.Slice || v.Kind() == reflect.Map {
		return v.Len() == 0
	}
	return v.IsZero()
}

// isRestored reports whether an UnmarshalJSON method has given an unexported field its value back.
// Only numbers and strings are compared, because other values may have cycles or several forms.
func isRestored(before, after reflect.Value) bool {
	if before.CanInt() || before.CanUint() || before.CanFloat() || before.Kind() == reflect.String {
		return before.Equal(after)
	}
	return !isEmpty(after)
}

func isZeroTime(v reflect.Value) bool {
	return v.Type() == reflect.TypeFor[time.Time]() && v.Interface().(time.Time).IsZero()
}

func compareLists(before, after reflect.Value) *change {
	if before.Len() != after.Len() {
		return changedIf(true)
	}
	if before.Type() == reflect.TypeFor[[]byte]() {
		return changedIf(!bytes.Equal(before.Bytes(), after.Bytes()))
	}

	for i := range before.Len() {
		if c := compare(before.Index(i), after.Index(i)); c != nil {
			return c.under("[]")
		}
	}
	return nil
}

func compareMaps(before, after reflect.Value) *change {
	// Keys are matched by their text where they have one: two equal times need not be ==.
	identity := func(key reflect.Value) any {
		if m, ok := key.Interface().(encoding.TextMarshaler); ok {
			text, _ := m.MarshalText() // json.Marshal has called it without an error
			return string(text)
		}
		return key.Interface()
	}
	decoded := make(map[any]reflect.Value, after.Len())
	for key, value := range after.Seq2() {
		decoded[identity(key)] = value
	}

	for key, value := range before.Seq2() {
		twin, ok := decoded[identity(key)]
		if !ok {
			return &change{why: "a key of the map decodes as another key"}
		}
		if c := compare(value, twin); c != nil {
			return c.under("[]")
		}
	}
	return changedIf(before.Len() != after.Len())
}

var numberType = reflect.TypeFor[json.Number]()

// compareInterfaces compares the contents of two interfaces, which may have different types.
func compareInterfaces(before, after reflect.Value) *change {
	switch {
	case !before.IsValid():
		return nil
	case !after.IsValid():
		return changedIf(!isNull(before))
	case before.Type() == after.Type():
		return compare(before, after)
	case before.Type() == numberType && after.CanFloat():
		if !isExact(before.String(), after.Float()) {
			return &change{why: "a number in an interface becomes a float64, which loses digits; use a typed field or a string"}
		}
		return nil
	}

	data := marshal(before)
	if c := compareWithJSON(data, after); c != nil {
		return c
	}

	// after has all that the JSON has. What remains is whether the JSON has all that the value had.
	twin := reflect.New(before.Type())
	if err := json.Unmarshal(data, twin.Interface()); err != nil {
		// A type that can only be written has chosen its JSON form, and that form is what comes back.
		return changedIf(!marshals(before.Type()))
	}
	return compare(before, twin.Elem())
}

// compareWithJSON compares the contents of an interface with the JSON that they were decoded from.
// Decode's own check cannot do that below an UnmarshalJSON method, which ignores UseNumber.
func compareWithJSON(data []byte, after reflect.Value) *change {
	var generic any
	if err := unmarshalExact(data, &generic); err != nil || generic == nil {
		return changedIf(!isNull(after))
	}

	exact := reflect.ValueOf(generic)
	if exact.Type() == after.Type() || exact.Type() == numberType && after.CanFloat() {
		return compareInterfaces(exact, after)
	}
	return changedIf(!bytes.Equal(data, marshal(after))) // the method has chosen a type of its own
}

// isExact reports whether f stands for the JSON number text. An integer must equal f. A fraction
// must be the shortest spelling of f, as 0.1 is.
func isExact(text string, f float64) bool {
	if integer, ok := new(big.Int).SetString(text, 10); ok {
		return new(big.Float).SetInt(integer).Cmp(big.NewFloat(f)) == 0
	}
	return significantDigits(text) == significantDigits(strconv.FormatFloat(f, 'e', -1, 64))
}

func significantDigits(number string) string {
	mantissa, _, _ := strings.Cut(strings.ToLower(number), "e")
	return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
}

// marshalsItself reports whether JSON calls a method of v that speaks for all of v.
func marshalsItself(v reflect.Value) bool {
	t := v.Type()
	hasMethod := marshals(t) || v.CanAddr() && marshals(reflect.PointerTo(t))
	if !hasMethod || !v.CanInterface() {
		return false
	}
	if t.Kind() != reflect.Struct {
		return true
	}

	// A method promoted from an embedded field, as from time.Time, drops the other fields. It is
	// promoted even if that field is unexported or tagged `json:"-"`.
	for i := range t.NumField() {
		f := t.Field(i)
		if !f.Anonymous || !marshals(f.Type) && !marshals(reflect.PointerTo(f.Type)) {
			continue
		}
		if bytes.Equal(marshal(readableField(v, i)), marshal(v)) {
			return false
		}
	}
	return true
}

// readableField returns field i of the struct v in a form that allows Interface, even if the field
// is unexported.
func readableField(v reflect.Value, i int) reflect.Value {
	f := v.Field(i)
	if f.CanInterface() {
		return f
	}

	clone := reflect.New(v.Type()).Elem()
	clone.Set(v)
	return reflect.NewAt(f.Type(), clone.Field(i).Addr().UnsafePointer()).Elem()
}

// isNull reports whether v is written as null, as a nil slice or an unset nullable type is.
func isNull(v reflect.Value) bool { return v.CanInterface() && string(marshal(v)) == "null" }

// marshal returns v as JSON, or nil if it cannot be written.
func marshal(v reflect.Value) []byte {
	if v.CanAddr() {
		v = v.Addr()
	}
	data, _ := json.Marshal(v.Interface())
	return data
}
