package admit

import (
	"strconv"
	"strings"
)

// Canonical is a type of value that has several spellings, one of which is used in keys.
type Canonical struct {
	// Name is the name of the key function that applies it, for panics.
	Name string

	description string
	parse       func(value string) (canonical string, ok bool)
}

var (
	// Int is a decimal integer of any size. Its canonical form has no plus sign and no leading zeros.
	Int = Canonical{Name: "Int", description: "a decimal integer", parse: parseInt}

	// UUID is a UUID in any letter case, with or without hyphens, braces or "urn:uuid:". Its
	// canonical form is lower case with hyphens.
	UUID = Canonical{Name: "UUID", description: "a UUID", parse: parseUUID}
)

// Value returns the canonical form of a value that has been through [Escape]. The result needs no
// escaping. name is the name of the key, for the error, and may be empty.
func (c Canonical) Value(name, escaped string) (string, error) {
	if canonical, ok := c.parse(unescaper.Replace(escaped)); ok {
		return canonical, nil
	}
	if name == "" {
		return "", Invalid("the value of the key must be "+c.description, nil)
	}
	return "", Invalid("the value of "+strconv.Quote(name)+" must be "+c.description, nil)
}

// Key canonicalizes the result of a user's own key function, which is either a bare value or
// "name:value". The name is kept.
func (c Canonical) Key(key string) (string, error) {
	// A name may contain colons, and so does "urn:uuid:". Try the longer value first.
	start := strings.LastIndexByte(key, ':') + 1
	if urn := start - len(uuidURN); urn >= 0 && (urn == 0 || key[urn-1] == ':') {
		if canonical, ok := c.parse(key[urn:]); ok {
			return key[:urn] + canonical, nil
		}
	}

	// The error does not repeat the name, which might be part of what the client sent.
	canonical, err := c.Value("", Escape(key[start:]))
	if err != nil {
		return "", err
	}
	return key[:start] + canonical, nil
}

// CommonSpelling returns the same text for all spellings of a number, or of a UUID. [Int] and [UUID]
// treat the result as they treat value.
func CommonSpelling(value string) string {
	asInt, isInt := parseInt(value)
	asUUID, isUUID := parseUUID(value)
	switch {
	case isInt == isUUID:
		return value
	case isUUID:
		return asUUID
	case asInt[0] == '-':
		return asInt
	default:
		return "+" + asInt // 32 bare digits would also be a UUID
	}
}

// unescaper reverses Escape.
var unescaper = strings.NewReplacer(`\\`, `\`, `\:`, `:`, `\(`, `{`, `\)`, `}`)

func parseInt(value string) (string, bool) {
	digits, negative := strings.CutPrefix(value, "-")
	if !negative {
		digits = strings.TrimPrefix(digits, "+")
	}
	if digits == "" || strings.Trim(digits, "0123456789") != "" {
		return "", false
	}

	digits = strings.TrimLeft(digits, "0")
	switch {
	case digits == "":
		return "0", true
	case negative:
		return "-" + digits, true
	default:
		return digits, true
	}
}

const uuidURN = "urn:uuid:"

func parseUUID(value string) (string, bool) {
	value = strings.TrimPrefix(strings.ToLower(value), uuidURN)
	if strings.HasPrefix(value, "{") && strings.HasSuffix(value, "}") {
		value = value[1 : len(value)-1]
	}

	digits := strings.ReplaceAll(value, "-", "")
	if len(digits) != 32 || strings.Trim(digits, "0123456789abcdef") != "" {
		return "", false
	}

	canonical := digits[:8] + "-" + digits[8:12] + "-" + digits[12:16] + "-" + digits[16:20] + "-" + digits[20:]
	if value != digits && value != canonical {
		return "", false // The hyphens are in the wrong places.
	}
	return canonical, true
}
