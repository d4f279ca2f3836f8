package web

import "slices"

const (
	// maxSpellings is how many different values of one name are kept. They may all be spellings of one
	// value, such as 42 and 042, but no client sends this many.
	maxSpellings = 32

	// moreValues stands for the values that were not kept. No spelling of a number or UUID equals it, so
	// the name is rejected as ambiguous.
	moreValues = "(more values)"
)

// AppendValue appends a value of a name to those found so far, unless it is among them. The list
// stays short, although a body may repeat a name half a million times.
func AppendValue(values []string, value string) []string {
	switch {
	case len(values) > maxSpellings || slices.Contains(values, value):
		return values
	case len(values) == maxSpellings:
		return append(values, moreValues)
	default:
		return append(values, value)
	}
}
