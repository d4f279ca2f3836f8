package extract

import (
	"net/http"
	"slices"

	"github.com/latchkit/latchkit/internal/admit"
)

// Value reads a value from a request.
type Value = func(*http.Request) (string, error)

const (
	// verbatimValues is how many values of a name are kept as they were sent. At least two of them are
	// not empty, so from then on only Int or UUID can accept the name.
	verbatimValues = 3

	// maxValues is the length at which a list is ambiguous for every key function. Besides the empty
	// value, at most two common spellings can be equal, because 32 digits are both a number and a UUID.
	maxValues = verbatimValues + 4
)

// AppendValue appends a value of a name to those found so far, if it can make a difference to the
// key. The list stays short, although a body may repeat a name half a million times.
func AppendValue(values []string, value string) []string {
	if len(values) == maxValues || slices.Contains(values, value) {
		return values
	}

	if len(values) >= verbatimValues {
		if value = admit.CommonSpelling(value); slices.Contains(values, value) {
			return values
		}
	}
	return append(values, value)
}
