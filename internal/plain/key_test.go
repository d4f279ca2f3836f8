package plain

import (
	"encoding/json"
	"slices"
	"strconv"
	"testing"
)

func TestKey(t *testing.T) {
	for key, want := range map[string]string{
		"order:42":           "order:42",
		"订单:42":              "订单:42",
		`user\:7:cart\:3`:    `"user\\:7:cart\\:3"`,
		"POST /pay order:42": `"POST /pay order:42"`,
		"a\n\"\xff\u202e":    `"a\n\"\xff\xe2\x80\xae"`,
		"$(id)`id`!":         `"\x24(id)\x60id\x60\x21"`,
	} {
		if got := Key(key); got != want {
			t.Errorf("Key(%q) = %s, want %s", key, got, want)
		}
	}
}

func FuzzParseKey_FindsTheKeyInEveryNotation(f *testing.F) {
	for _, key := range []string{"order:42", `user\:7:k\:a\\\:b`, `\`, `"`, `"a"`, `a\n`, "a\n\x00\xff\u202e<", "$x y"} {
		f.Add(key)
	}
	f.Fuzz(func(t *testing.T, key string) {
		if key == "" {
			t.Skip("not a key")
		}
		inJSON, _ := json.Marshal(KeyData(key))
		for _, text := range []string{key, Key(key), strconv.Quote(key), strconv.Quote(KeyData(key)), string(inJSON)} {
			if got := ParseKey(text); !slices.Contains(got, key) {
				t.Errorf("ParseKey(%s) = %q, want %q among them", text, got, key)
			}
		}
	})
}
