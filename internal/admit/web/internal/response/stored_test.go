package response

import (
	"net/http"
	"reflect"
	"testing"
)

func TestStoredResponse_Format(t *testing.T) {
	const text = "HTTP 201 inherited=Vary:1 negotiated\r\nContent-Encoding: gzip\r\nVary: Origin\r\nVary: Accept\r\nX-Deleted\r\n\r\na\r\n\r\nb"
	want := storedResponse{
		status:     http.StatusCreated,
		header:     http.Header{"Content-Encoding": {"gzip"}, "Vary": {"Origin", "Accept"}, "X-Deleted": nil},
		body:       []byte("a\r\n\r\nb"),
		inherited:  map[string]int{"Vary": 1},
		negotiated: true,
	}

	if got := string(want.marshal()); got != text {
		t.Errorf("marshal: %q, want %q", got, text)
	}
	if got, ok := parseStored([]byte(text)); !ok || !reflect.DeepEqual(got, want) {
		t.Errorf("parseStored returned %+v, %v; want %+v, true", got, ok, want)
	}
}

func TestParseStored_IgnoresUnknownAttributesAndCookies(t *testing.T) {
	got, ok := parseStored([]byte("HTTP 200 later=1 inherited=A:9 inherited=B:-1\r\nA: 1\r\nset-cookie: a=b\r\n\r\n"))
	if !ok || got.status != http.StatusOK || len(got.header) != 1 || len(got.ownValues("A"))+len(got.ownValues("B")) != 0 {
		t.Errorf("parseStored returned %+v, %v; want 200 with only the header A, and no own values", got, ok)
	}
}

func TestParseStored_OtherResults(t *testing.T) {
	for _, text := range []string{"", "HTTP", "HTTP 200", "HTTP 7\r\n\r\n", "HTTP 2000\r\n\r\n", "HTTP OK\r\n\r\n", `{"a":1}`} {
		if got, ok := parseStored([]byte(text)); ok {
			t.Errorf("%q is parsed as %+v, want it refused", text, got)
		}
	}
}
