package otellock

import (
	"strings"
	"testing"
)

func TestParseNote_Invalid(t *testing.T) {
	for _, note := range []string{"", "x", "00-00000000000000000000000000000000-0000000000000000-01", strings.Repeat("0", 128), "\xff\x00"} {
		if sc := parseNote(note); sc.IsValid() {
			t.Errorf("%q gives %v", note, sc)
		}
	}
}
