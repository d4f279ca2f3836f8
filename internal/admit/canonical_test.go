package admit

import (
	"errors"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/core"
)

func TestCanonical_Spellings(t *testing.T) {
	const id = "f81d4fae-7dec-11d0-a765-00a0c91e6bf6"
	upper, compact, huge := strings.ToUpper(id), strings.ReplaceAll(id, "-", ""), strings.Repeat("9", 60)
	for _, c := range []struct {
		kind   Canonical
		want   string // empty: rejected
		values []string
	}{
		{Int, "42", []string{"42", "042", "+42", "+00042"}},
		{Int, "-42", []string{"-42", "-042"}},
		{Int, "1", []string{"1", "001"}},
		{Int, "10", []string{"10", "010"}},
		{Int, "100", []string{"100", "+0100"}},
		{Int, "-1020", []string{"-1020", "-01020"}},
		{Int, "0", []string{"0", "-0", "+000"}},
		{Int, huge, []string{huge, "0" + huge}},
		{Int, "", []string{"", "+", "-", "-+4", "+-4", "4 2", " 42", "42.0", "4e1", "0x2a", "4_2", "４２", "{42}"}},
		{UUID, id, []string{id, upper, compact, "{" + upper + "}", "{" + compact + "}", "urn:uuid:" + id, "URN:UUID:" + upper}},
		{UUID, "", []string{"", "{}", id[1:], id + "0", "{" + id, "g" + id[1:], "-" + compact, `\(` + id + `\)`}},
	} {
		for _, value := range c.values {
			got, err := c.kind.Value("order", Escape(value))
			if got != c.want || errors.Is(err, core.ErrInvalidKey) != (c.want == "") {
				t.Errorf("%s.Value(%q) = %q, %v; want %q", c.kind.Name, value, got, err, c.want)
			}

			for _, name := range []string{"", "order:", "shop:order:"} {
				got, err := c.kind.Key(name + value)
				if (err != nil) != (c.want == "") || err == nil && got != name+c.want {
					t.Errorf("%s.Key(%q) = %q, %v; want the value %q", c.kind.Name, name+value, got, err, c.want)
				}
			}
		}
	}
}

func TestOnly_RejectsOnlyDifferentValues(t *testing.T) {
	for _, values := range [][]string{{"7"}, {"7", "7"}, {"7", "", "7"}} {
		if got, err := Only("x", values...); got != "7" || err != nil {
			t.Errorf("Only(%q) = %q, %v; want 7", values, got, err)
		}
	}
	for _, values := range [][]string{nil, {"", ""}, {"", "7"}, {"7", "8"}, {"7", "", "07"}} {
		if got, err := Only("x", values...); !errors.Is(err, core.ErrInvalidKey) {
			t.Errorf("Only(%q) = %q, %v; want ErrInvalidKey", values, got, err)
		}
	}
	if got, err := IdempotencyKey("x", `"7"`, "7"); got != "7" || err != nil {
		t.Errorf("quoted and bare: got %q, %v; want 7", got, err)
	}
}

func TestKeyError_ShortensItsCause(t *testing.T) {
	cause := errors.New(strings.Repeat("9", 900_000))
	if err := Invalid("bad", cause); len(err.Error()) > 300 || !errors.Is(err, cause) {
		t.Errorf("the error has %d bytes and wraps its cause: %v; want at most 300 and true", len(err.Error()), errors.Is(err, cause))
	}
}
