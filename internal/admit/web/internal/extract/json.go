package extract

import (
	"bytes"
	"errors"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/latchkit/latchkit/internal/admit"
)

// JSON reads a string or a number from a JSON body. The path lists member names and array indexes,
// separated by dots: "events.0.id".
//
// The Content-Type does not have to say JSON, because json.Decoder and ShouldBindJSON ignore it.
func JSON(path string) Value {
	admit.RequireName("JSON", path)
	names := strings.Split(path, ".")
	if slices.Contains(names, "") {
		panic("latchkit: JSON(" + strconv.Quote(path) + "): a name in the path is empty")
	}

	// Bind fills a nested struct field from a flat query parameter or form field of its name.
	f := field{name: names[len(names)-1], what: "JSON field " + strconv.Quote(path)}
	return func(r *http.Request) (string, error) {
		body, err := decodedBody(r)
		if err != nil {
			return "", err
		}
		values, err := jsonValues(body, names, f.what)
		if err != nil {
			return "", err
		}

		// encoding/xml skips the text before the first element, so Bind would read an element inside a
		// JSON string. It fills fields by their Go names, which are unknown here, so any element counts.
		isXML := hasXMLType(r)
		if isXML && hasXMLElement(body) {
			return "", unsupported("the Content-Type says XML, and an XML element in the body might give " + f.what +
				" another value; send it as application/json")
		}

		// Bind then takes the value from the body. A query parameter that is named like the end of the
		// path, such as "id", means something else.
		isBoundFromBody := hasExactJSONType(r) && r.Method != http.MethodGet && len(values) > 0 && values[0] != ""
		if len(names) > 1 && isBoundFromBody {
			return f.resolve(values, nil)
		}

		inQuery := f.inQuery(r)
		others := inQuery
		if !isXML && formatOf(r) != formatJSON {
			inBody, err := f.inBody(r)
			if err != nil {
				return "", err
			}
			others = slices.Concat(inQuery, inBody)
		}

		value, err := f.resolve(values, others)
		if keyErr := (*admit.KeyError)(nil); errors.As(err, &keyErr) && len(keyErr.Values) > 0 && len(inQuery) > 0 {
			keyErr.Text += "; the query parameter " + strconv.Quote(f.name) + " counts as one of them"
		}
		return value, err
	}
}

// jsonValues returns the strings and numbers at path. Invalid data after the first complete value
// is ignored, because no decoder returns anything from it.
func jsonValues(body []byte, path []string, what string) ([]string, error) {
	valid, err := validJSONPrefix(body)
	if len(valid) == 0 {
		return nil, err
	}

	var found jsonValueList
	var last []byte
	var invalid error
	findInJSON(valid, path, func(raw []byte) {
		if last = raw; invalid == nil && found.needs(raw) {
			var value string
			value, invalid = jsonScalar(raw, what)
			found.values = AppendValue(found.values, value)
		}
	})
	if invalid != nil || len(found.values) < 2 {
		return found.values, invalid
	}

	value, err := jsonScalar(last, what) // Decoders use the last of several members.
	return append([]string{value}, found.values...), err
}

// findInJSON calls found with the encoded values at path in all top-level values of valid.
func findInJSON(valid []byte, path []string, found func(encoded []byte)) {
	for s := (jsonScanner{valid}); s.peek() != 0; {
		s.find(path, found)
	}
}

// jsonValueList collects the values of a name. It avoids decoding a repeated one, because the five
// bytes of 1e308 make 309.
type jsonValueList struct {
	values []string // see AppendValue
	seen   [][]byte // the first maxSeenEncodings different encoded values
}

const maxSeenEncodings = 32

// needs reports whether an encoded value has to be decoded and appended, and notes it as seen.
func (l *jsonValueList) needs(encoded []byte) bool {
	isSame := func(other []byte) bool { return bytes.Equal(other, encoded) }
	if len(l.values) == maxValues || slices.ContainsFunc(l.seen, isSame) {
		return false
	}

	if len(l.seen) < maxSeenEncodings {
		l.seen = append(l.seen, encoded)
	}
	return true
}

// inJSON returns the values that Bind could take for f from a JSON body.
func (f field) inJSON(body []byte) ([]string, error) {
	valid, err := validJSONPrefix(body)
	isArray := bytes.HasPrefix(bytes.TrimLeft(body, jsonSpace), []byte("[")) // It has no fields.
	isUnreadable := err != nil && len(valid) == 0
	if isUnreadable && !isArray && f.isMentionedIn(body) {
		return nil, err // A more lenient decoder might read a value from it.
	}

	var found jsonValueList
	findInJSON(valid, []string{f.name}, func(raw []byte) {
		elements := jsonScanner{raw}
		if raw[0] == '[' { // It can fill a slice, as a repeated query parameter does.
			elements.rest = raw[1 : len(raw)-1]
		}

		for elements.peek() != 0 {
			element := elements.value()
			isScalar := element[0] != '{' && element[0] != '[' // Others cannot fill the same variable.
			if !isScalar || !found.needs(element) {
				continue
			}

			value, err := jsonScalar(element, f.what)
			if err != nil {
				value = string(element) // Such as true, which ?name=true agrees with.
			}
			found.values = AppendValue(found.values, value)
		}
	})
	return found.values, nil
}

// jsonScalar returns the text of an encoded string or number, and "" for null.
func jsonScalar(raw []byte, what string) (string, error) {
	switch raw[0] {
	case 'n':
		return "", nil
	case 't', 'f':
		return "", admit.Invalid(what+" is a boolean; it must be a string or a number", nil)
	case '{':
		return "", admit.Invalid(what+" is an object; it must be a string or a number", nil)
	case '[':
		return "", admit.Invalid(what+" is an array; it must be a string or a number", nil)
	case '"':
		text := unquoteJSON(raw)
		if !utf8.Valid(text) { // Decoders disagree about such a string.
			return "", admit.Invalid(what+" is not valid UTF-8", nil)
		}
		return string(text), nil
	default:
		return canonicalNumber(raw, what)
	}
}

// canonicalNumber gives 42, 42.0 and 4.2e1 the same text.
func canonicalNumber(raw []byte, what string) (string, error) {
	literal := string(raw)
	if !bytes.ContainsAny(raw, ".eE") && literal != "-0" {
		return literal, nil
	}

	f, err := strconv.ParseFloat(literal, 64)
	text := strconv.FormatFloat(f+0, 'f', -1, 64) // Adding 0 turns -0 into 0.

	// From 2^53 on, a float64 and an exact decimal type can read different integers.
	isRounded := math.Abs(f) >= 1<<53 && significantDigits(text) != significantDigits(literal)
	if err != nil || isRounded {
		return "", admit.Invalid(what+" is a number too large to be read exactly; send it as a string or as plain digits", nil)
	}
	return text, nil
}

func significantDigits(number string) string {
	mantissa, _, _ := strings.Cut(strings.ToLower(number), "e")
	return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
}
