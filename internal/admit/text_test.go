package admit

import (
	"strings"
	"testing"
)

// Different values give different keys, and no value can choose a slot or leave its part of the key.
func FuzzKey(f *testing.F) {
	for _, s := range []string{"a", "{a}", `\(a\)`, `\`, `\\`, "{", `\{`, "", "a:b", `a\:b`, `a\\:b`} {
		f.Add(s, `\(a\)`)
		f.Add(s, "{a}")
	}
	f.Fuzz(func(t *testing.T, a, b string) {
		x, y := Key("n", a), Key("n", b)
		if (a == b) != (x == y) {
			t.Errorf("%q has the key %q and %q has %q, want equal keys exactly for equal values", a, x, b, y)
		}
		// After the escapes are removed, no colon or brace may remain.
		if rest := strings.NewReplacer(`\\`, "", `\:`, "").Replace(x[len("n:"):]); strings.ContainsAny(rest, "{}:") {
			t.Errorf("%q has the key %q, want no brace and no unescaped colon in its value", a, x)
		}
	})
}
