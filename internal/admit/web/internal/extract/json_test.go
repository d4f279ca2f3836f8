package extract

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/latchkit/latchkit/internal/admit"
)

func jsonKey(path, body string) (string, error) {
	return JSON(path)(httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body)))
}

func TestJSON(t *testing.T) {
	const missing, repeated, malformed = "is missing", "more than once", "not valid JSON"
	nested := func(depth int) string { return strings.Repeat("[", depth) + strings.Repeat("]", depth) }
	for _, c := range []struct{ body, path, want, err string }{
		{`{"id":"a"}`, "id", "a", ""},
		{" \t\r\n{ \"id\" :\n\"a\" } \n", "id", "a", ""},
		{`{"a":{"b":{"c":1}}}`, "a.b.c", "1", ""},
		{`{"x":{"id":2},"id":1}`, "id", "1", ""}, // a nested member of the same name is unrelated
		{`{"id":1,"x":` + nested(9000) + `}`, "id", "1", ""},
		{`{"id":1,"x":` + nested(11000) + `}`, "id", "", "nested more than 10000"},
		{`{"id":"\u0061\n\"\\\/\b\f\r\t\ud83d\ude00"}`, "id", "a\n\"\\/\b\f\r\t😀", ""},
		{`{"\u0069d":1}`, "id", "1", ""},
		{`{"ſ":1,"s":2}`, "s", "", repeated}, // encoding/json folds these too
		{`{"K":1}`, "k", "1", ""},
		{`{"id":"\ud800"}`, "id", "", "not valid UTF-8"},
		{`{"id":"\ufffd"}`, "id", "\ufffd", ""},
		{"{\"id\":\"a\nb\"}", "id", "", malformed},
		{`{"id":1,}`, "id", "", malformed},
		{`{"id":1}x`, "id", "1", ""}, // json.Decoder stops after the first value
		{`{"id":1`, "id", "", "ends before"},
		{`{"Id":null,"id":1,"id":1.0,"ID":"1"}`, "id", "1", ""},
		{`{"a":[0,{"id":2}]}`, "a.1.id", "2", ""},
		{`{"a":{"1":{"id":2}}}`, "a.1.id", "2", ""},
		{`{"a":[0]}`, "a.1", "", missing},
		{`{"id":1}{"id":2}`, "id", "", repeated},
		{"\ufeff{\"id\":1}", "id", "1", ""},
		{`{"id":01}`, "id", "", malformed},
		{`{"id":1e999}`, "id", "", "too large"},
		{`{"id":9007199254740993.0}`, "id", "", "too large"}, // a float64 has no such number
		{`[1]`, "id", "", missing},
		{`null`, "id", "", missing},
		{`{"id":null}`, "id", "", missing},
		{`{"id":false}`, "id", "", "is a boolean"},
		{`{"id":[1]}`, "id", "", "is an array"},
		{``, "id", "", missing},
	} {
		got, err := jsonKey(c.path, c.body)
		if got != c.want || (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
			t.Errorf("%s in %.60s: %q, %v; want %q, %s", c.path, c.body, got, err, c.want, c.err)
		}
	}
}

func TestJSON_InvalidPathPanics(t *testing.T) {
	for _, path := range []string{"", ".", "a.", ".a", "a..b"} {
		wantPanic(t, path, func() { JSON(path) })
	}
}

func TestJSON_NumberSpellings(t *testing.T) {
	for literal, want := range map[string]string{
		"0": "0", "-0": "0", "0.0": "0", "-0e5": "0", "42": "42", "-42": "-42", "42.0": "42", "4.2e1": "42", "420e-1": "42",
		"0.42E+2": "42", "1.50": "1.5", "12345678901234567890123": "12345678901234567890123", "0.001": "0.001",
		"-9007199254740993": "-9007199254740993", "1e20": "100000000000000000000", "9007199254740992.0": "9007199254740992",
	} {
		if got, err := jsonKey("n", `{"n":`+literal+"}"); got != want || err != nil {
			t.Errorf("%s: %q, %v; want %q", literal, got, err, want)
		}
	}
}

func jsonHash(body string) (string, error) {
	return JSONHash(httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body)))
}

// Responses are stored under these values, so a change would break retries during an upgrade.
func TestJSONHash_IsStable(t *testing.T) {
	const want = "8216ad1310bc376d88539303e13b4f5f3ef06d46127dbe34498ca25c70b6c2f5"
	if got, err := jsonHash(`{"b":[1,"x"],"a":null}`); got != want || err != nil {
		t.Errorf("JSONHash: %s, %v; want %s", got, err, want)
	}

	const nested, wantNested = `{"z":[{"b":{},"a":[{"k":"}"}]},[]],"\u0061":{"y":2,"x":1},"a":0} {}`, "21572160cc99c1392e878005cb0fa930293cc0b56eca0d811f35c74ed3f4db18"
	if got, err := jsonHash(nested); got != wantNested || err != nil {
		t.Errorf("JSONHash of nested objects: %s, %v; want %s", got, err, wantNested)
	}
}

func TestJSONHash_EqualOnlyForEqualDocuments(t *testing.T) {
	seen := map[string]string{}
	for _, equal := range [][]string{
		{`{"a":1,"b":{"c":"é/😀","d":[]}}`, "\ufeff" + ` { "b" : {"d":[ ], "\u0063":"\u00E9\/\ud83d\ude00"}, "a":1 } `},
		{`{"a":1}`}, {`{"a":"1"}`}, {`{"a":1.0}`}, {`{"A":1}`}, {`{"a":[1]}`}, {`{"a":1} {"a":1}`},
		{`{"a":1,"a":2}`}, {`{"a":2,"a":1}`}, {`{"a":null}`}, {`{}`}, {`[]`}, {`[{}]`},
		{`[1,2]`}, {`[2,1]`}, {`[12]`}, {`[[1],2]`}, {`[[1,2]]`}, {`["a","b"]`}, {`["ab"]`},
		{`9007199254740992`}, {`9007199254740993`}, {`1e999`},
		{"\"\xb6\xa9\""}, {"\"\xb5\xa5\""}, {`"\ud800"`}, {`"\ud801"`}, {`"\ufffd"`},
	} {
		want, _ := jsonHash(equal[0])
		if other, ok := seen[want]; ok {
			t.Errorf("%s and %s have the same hash, want different hashes", other, equal[0])
		}
		seen[want] = equal[0]

		for _, body := range equal {
			if got, err := jsonHash(body); got != want || err != nil {
				t.Errorf("%s: %s, %v; want %s", body, got, err, want)
			}
		}
	}

	for _, body := range []string{"", " ", "a=1", `{"a":1`, `{"a":1}x`} {
		if got, err := jsonHash(body); reasonOf(err) != admit.BadKey {
			t.Errorf("the hash of %q is %s, %v; want BadKey", body, got, err)
		}
	}
}

// FuzzJSON compares with encoding/json: the value is the same, or the body is refused.
func FuzzJSON(f *testing.F) {
	for _, s := range []string{
		`{"id":"a"}`, `{"id":1,"x":"12345678\u00e9\""}`, `{"id":1.5e3,"x":[{"id":null},true]}`, `{"ID":"\u00e9\ud83d\ude00"}`, `{"id":"a","iD":1}`, `{`, `[]`, `{"id":"\ud800"}`,
	} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, body string) {
		_, _ = jsonHash(body) // It must not panic.
		got, err := jsonKey("id", body)
		if err != nil {
			var key *admit.KeyError
			if !errors.As(err, &key) {
				t.Fatalf("the key of %q failed with %v, want a KeyError", body, err)
			}
			return
		}
		var text struct{ ID string }
		var number struct{ ID float64 }
		var same float64
		switch {
		case json.Unmarshal([]byte(body), &text) == nil:
			if text.ID != got && text.ID != "" {
				t.Fatalf("%q gave %q, want %q as in encoding/json", body, got, text.ID)
			}
		case json.Unmarshal([]byte(body), &number) == nil:
			if _, err := fmt.Sscan(got, &same); err != nil || same != number.ID && number.ID != 0 {
				t.Fatalf("%q gave %q, want %v as in encoding/json", body, got, number.ID)
			}
		case json.NewDecoder(strings.NewReader(strings.TrimPrefix(body, "\ufeff"))).Decode(new(json.RawMessage)) != nil:
			t.Fatalf("%q is not JSON, but gave %q; want an error", body, got)
		}
	})
}

// Random encodings of one resource give one value, and different resources give different values.
func TestJSON_RandomEncodings(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	values := map[string]string{} // value → resource
	for _, resource := range []string{"a", "b", "ab", "a b", `a"b\c/`, "é", "😀", "\x00\x1f", "42", "4.2", "{a}", "\u2028"} {
		first := ""
		for range 1000 {
			body := randomJSON(random, resource)
			got, err := jsonKey("order.id", body)
			if err != nil {
				t.Fatalf("the key of %s failed with %v, want it to be read", body, err)
			}
			if first == "" {
				first = got
			}
			if got != first {
				t.Fatalf("%s gave %q, want %q as for another encoding", body, got, first)
			}
		}
		if other, taken := values[first]; taken {
			t.Fatalf("%q and %q both give %q, want different values", resource, other, first)
		}
		values[first] = resource
	}
}

// randomJSON writes {"order":{"id":resource}} with random other members, spaces and escapes.
func randomJSON(random *rand.Rand, resource string) string {
	space := func() string { return strings.Repeat(" ", random.IntN(2)) + strings.Repeat("\n", random.IntN(2)) }
	str := func(s string) string {
		out := `"`
		for _, r := range s {
			plain, _ := json.Marshal(string(r))
			switch {
			case random.IntN(2) == 0:
				out += string(plain[1 : len(plain)-1])
			case r > 0xffff:
				high, low := utf16.EncodeRune(r)
				out += fmt.Sprintf(`\u%04x\u%04X`, high, low)
			default:
				out += fmt.Sprintf(`\u%04x`, r)
			}
		}
		return out + `"`
	}
	object := func(members ...string) string {
		members = append(members, str("x")+":"+[]string{"null", "[1,{}]", `{"order":{"id":0}}`, "-1.5e+3"}[random.IntN(4)])
		random.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
		return "{" + space() + strings.Join(members, space()+","+space()) + space() + "}"
	}
	id := str("id") + space() + ":" + space() + str(resource)
	return space() + object(str("order")+space()+":"+space()+object(id)) + space()
}

// A body of about 1 KB with the key in the middle.
func BenchmarkJSONKilobyte(b *testing.B) {
	body := `{"customer":{"name":"Ada Lovelace","address":["12 St James's Square","London"],"vat":null},"order":{"id":4711,"paid":false},` +
		`"lines":[` + strings.Repeat(`{"sku":"AB-1234","count":3,"price":12.50,"note":"fragile \"glass\""},`, 12) + `{"sku":"Z"}]}`
	b.SetBytes(int64(len(body)))
	b.ReportAllocs()
	for b.Loop() {
		if v, err := jsonKey("order.id", body); err != nil || v != "4711" {
			b.Fatalf("got the key %q, %v; want 4711", v, err)
		}
	}
}
