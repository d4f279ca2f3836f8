package jsonvalue

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"sync"
)

// checkOpaque returns an error if v has an opaque struct that is set. Check cannot know that of one
// behind a pointer or in an interface. data is the JSON of v, and decoded points to its decoded copy.
func checkOpaque(v reflect.Value, data []byte, decoded any) (err error) {
	// A struct without a method that reads it may write a constant, or be read by an enclosing type.
	isRestored := sync.OnceValue(func() bool {
		again, err := json.Marshal(decoded)
		return err == nil && bytes.Equal(again, data)
	})

	walkValue(v, func(v reflect.Value, s *shape, inInterface bool) (descend bool) {
		writesItself := s.marshals || (s.pointerMarshals && v.CanAddr())
		isSet := func(f field) bool { return !isEmpty(v.Field(f.Index[0])) }

		if s.isOpaque && slices.ContainsFunc(s.fields, isSet) {
			// The contents of an interface come back in generic types, and need no method to read them.
			if survives := writesItself && (inInterface || s.unmarshals || isRestored()); !survives {
				err = fmt.Errorf("JSON cannot carry type %v, which exports no field; give it MarshalJSON and UnmarshalJSON", v.Type())
			}
		}

		// A pointer has the methods of its target, which may still lack one that reads it.
		return err == nil && (!writesItself || v.Kind() == reflect.Pointer)
	})
	return err
}

func isEmpty(v reflect.Value) bool {
	if v.Kind() == reflect.Slice || v.Kind() == reflect.Map {
		return v.Len() == 0
	}
	return v.IsZero()
}

var errLostDigits = errors.New("an integer in an interface becomes a float64, which loses digits; use a typed field or a string")

// checkDigits returns an error if an interface in v, which was decoded from data, holds an integer
// that has been rounded.
//
// JSON writes a large float64 as an integer too, with its last digits replaced by zeros, and reading
// that loses nothing. Only original can tell it from an integer with the same spelling. If original
// is the zero Value, every such number is taken for a float64.
func checkDigits(v reflect.Value, data []byte, original reflect.Value) error {
	// A float64 holds every integer below 2^53, so most values need no second look at the JSON.
	large := countLargeFloats(v)
	if len(large) == 0 {
		return nil
	}

	isRounded, wereFloats := scanIntegers(data)
	if original.IsValid() {
		wereFloats = countLargeFloats(original)
	}
	for f, count := range large {
		if isRounded[f] && count > wereFloats[f] {
			return errLostDigits
		}
	}
	return nil
}

// countLargeFloats counts the float64s in the interfaces of v whose magnitude is 2^53 or more.
func countLargeFloats(v reflect.Value) map[float64]int {
	counts := map[float64]int{}
	walkValue(v, func(v reflect.Value, _ *shape, inInterface bool) (descend bool) {
		if inInterface && v.CanFloat() && math.Abs(v.Float()) >= 1<<53 {
			counts[v.Float()]++
		}
		return true
	})
	return counts
}

// scanIntegers groups the integers in data by their nearest float64. It reports whether one of them
// differs from that float64, and how many are spelled as JSON spells it.
func scanIntegers(data []byte) (isRounded map[float64]bool, spelledAsFloat map[float64]int) {
	isRounded, spelledAsFloat = map[float64]bool{}, map[float64]int{}
	tokens := json.NewDecoder(bytes.NewReader(data))
	tokens.UseNumber()

	for token, err := tokens.Token(); err == nil; token, err = tokens.Token() {
		number, _ := token.(json.Number)
		integer, ok := new(big.Int).SetString(string(number), 10)
		if !ok {
			continue
		}

		nearest, accuracy := integer.Float64()
		if accuracy != big.Exact {
			isRounded[nearest] = true
		}
		if string(number) == strconv.FormatFloat(nearest, 'f', -1, 64) {
			spelledAsFloat[nearest]++
		}
	}
	return isRounded, spelledAsFloat
}

// A visitor is called for a value of shape s, and reports whether to visit its parts too.
type visitor func(v reflect.Value, s *shape, inInterface bool) (descend bool)

// walkValue visits v and the parts of it that JSON sees. It leaves out those that are of no interest:
// strings, booleans, and numbers other than a float64 in an interface.
func walkValue(v reflect.Value, visit visitor) {
	w := valueWalker{visit: visit, seen: map[reference]bool{}}
	w.walk(v, false)
}

type valueWalker struct {
	visit visitor

	// A value that JSON can write may still have a cycle, through a field that another one shadows.
	seen map[reference]bool
}

type reference struct {
	t           reflect.Type
	address     uintptr
	inInterface bool
}

func (w *valueWalker) walk(v reflect.Value, inInterface bool) {
	if v.Kind() == reflect.Interface {
		v, inInterface = v.Elem(), true
	}
	isLooseFloat := inInterface && v.Kind() == reflect.Float64
	if !hasParts(v.Kind()) && !isLooseFloat {
		return
	}
	s := shapeOf(v.Type())
	if !w.visit(v, s, inInterface) || !s.hasNestedParts {
		return
	}

	switch v.Kind() {
	case reflect.Pointer:
		if r := (reference{v.Type(), v.Pointer(), inInterface}); !w.seen[r] {
			w.seen[r] = true
			w.walk(v.Elem(), inInterface)
		}
	case reflect.Struct:
		for _, f := range s.fields {
			if !f.hidden {
				w.walk(v.Field(f.Index[0]), inInterface)
			}
		}
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			w.walk(v.Index(i), inInterface)
		}
	case reflect.Map:
		w.walkMap(v, inInterface)
	}
}

func (w *valueWalker) walkMap(v reflect.Value, inInterface bool) {
	// Reflection would allocate a copy of each element of the most common map.
	if v.Type().ConvertibleTo(genericMap) && v.CanInterface() {
		for _, element := range v.Convert(genericMap).Interface().(map[string]any) {
			w.walk(reflect.ValueOf(element), true)
		}
		return
	}

	for elements := v.MapRange(); elements.Next(); {
		w.walk(elements.Value(), inInterface)
	}
}

var genericMap = reflect.TypeFor[map[string]any]()

func hasParts(kind reflect.Kind) bool {
	switch kind {
	case reflect.Pointer, reflect.Interface, reflect.Struct, reflect.Slice, reflect.Array, reflect.Map:
		return true
	default:
		return false
	}
}
