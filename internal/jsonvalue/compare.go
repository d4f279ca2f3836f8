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
		return changedIf(!bytes.Equal(marshal(before), marshal(after)))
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
		case !b.IsZero() && a.IsZero(): // if a is set, the type's UnmarshalJSON has restored it
			return &change{"." + f.Name, "the field is not exported; export it, or tag it `json:\"-\"` to leave it out"}
		}
	}
	return nil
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

	// The generic form has all that the JSON has: Decode checks its numbers. What remains is whether
	// the JSON has all that the value had.
	twin := reflect.New(before.Type())
	if err := json.Unmarshal(marshal(before), twin.Interface()); err != nil {
		// A type that can only be written has chosen its JSON form, and that form is what comes back.
		return changedIf(!marshals(before.Type()))
	}
	return compare(before, twin.Elem())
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

	// A method promoted from an embedded field, as from time.Time, drops the other fields.
	for _, f := range fieldsOf(t) {
		if !f.Anonymous || !marshals(f.Type) && !marshals(reflect.PointerTo(f.Type)) {
			continue
		}
		if embedded := v.Field(f.Index[0]); embedded.CanInterface() && bytes.Equal(marshal(embedded), marshal(v)) {
			return false
		}
	}
	return true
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
