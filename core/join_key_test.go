package core_test

import (
	"testing"

	"github.com/latchkit/latchkit/core"
)

func FuzzJoinKey(f *testing.F) {
	f.Add("a:b", "c", "a", "b:c")
	f.Add(`a\`, "b", "a", `\b`)
	f.Add("", "", "", "")
	f.Fuzz(func(t *testing.T, a, b, c, d string) {
		same := a == c && b == d
		if (core.JoinKey(a, b) == core.JoinKey(c, d)) != same {
			t.Errorf("JoinKey(%q, %q) = %q, JoinKey(%q, %q) = %q", a, b, core.JoinKey(a, b), c, d, core.JoinKey(c, d))
		}
		if core.JoinKey(a, b) == core.JoinKey(c) {
			t.Errorf("two parts %q, %q look like the one part %q", a, b, c)
		}
		if core.JoinKey(a, b, c) == core.JoinKey(a, core.JoinKey(b, c)) && (b != "" || c != "") && core.JoinKey(b, c) != b+c {
			t.Errorf("nesting of %q, %q, %q is lost", a, b, c)
		}
	})
}
