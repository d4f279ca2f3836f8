package adaptertest

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/internal/admit"
)

// Way is a usual way of a framework's handlers to read a value.
type Way struct {
	// Name is what a handler calls.
	Name string
	// With are the key functions that stand before such a handler: "param", "query", "form", "json", "cookie", "header".
	With string
	// Read returns what the handler finds under "order". Nothing, and an error, are answers too: such a handler turns the
	// request away by itself.
	Read func(r *http.Request) (string, error)
}

// wire is a request, in the parts that say where a value stands and how it is to be parsed.
type wire struct{ method, path, query, contentType, cookie, body string }

func (w wire) request() (*http.Request, error) {
	text := w.method + " /o/" + w.path
	if w.query != "" {
		text += "?" + w.query
	}
	text += " HTTP/1.1\r\nHost: shop.example\r\n"
	for name, value := range map[string]string{"Content-Type": w.contentType, "Cookie": w.cookie} {
		if value != "" {
			text += name + ": " + value + "\r\n"
		}
	}
	text += fmt.Sprintf("Order: 7\r\nContent-Length: %d\r\n\r\n%s", len(w.body), w.body)
	return http.ReadRequest(bufio.NewReader(strings.NewReader(text)))
}

// The requests of which two were once at work on one order, and their like.
var crafted = []wire{
	{"POST", "7", "", "application/json", "", `{"order":"1"}`},
	{"POST", "7", "", "application/xml", "", `{"order":"1","x":"<r><Order>42</Order></r>"}`},
	{"POST", "7", "", "application/x-www-form-urlencoded", "", `{"order":"1","x":"&Order=42&"}`},
	{"POST", "7", "order=42", "text/plain", "", `{"order":"1"}`},
	{"POST", "7", "order=42", "Application/JSON", "", `{"order":"1"}`},
	{"POST", "7", "order=42", "application/json\t; x=y", "", `{"order":"1"}`},
	{"GET", "7", "order=42", "application/json", "", `{"order":"1"}`},
	{"POST", "7", "order=42", "multipart/form-data; boundary=b", "", multipartOf("order=1")},
	{"DELETE", "7", "order=42", "application/x-www-form-urlencoded", "", "order=1"},
	{"DELETE", "7", "", "application/x-www-form-urlencoded", "", "order=1"},
	{"POST", "7", "order=1", "application/x-www-form-urlencoded", "", "order=42"},
	{"POST", "7", "order=1", "application/x-www-form-urlencoded", "", "Order=42"},
	{"POST", "7", "order=1", "application/json", "", `{"Order":"42"}`},
	{"POST", "7", "order=1", "application/xml", "", `<r><Order>42</Order></r>`},
	{"DELETE", "7", "order=1", "application/json", "", `{"order":"42"}`},
	{"POST", "7", "ORDER=42&order=1", "", "", ""},
	{"POST", "%342", "", "", "order=%342", ""},
	{"POST", "a+b%62", "", "", "order=a+b", ""},
	{"POST", "a%2562", "", "", "order=%", ""},
}

func multipartOf(fields ...string) string {
	text := ""
	for _, field := range fields {
		name, value, _ := strings.Cut(field, "=")
		text += "--b\r\nContent-Disposition: form-data; name=\"" + name + "\"\r\n\r\n" + value + "\r\n"
	}
	return text + "--b--\r\n"
}

// RunReading makes requests by chance, and looks whether the key is what the handler reads, in whatever way.
func RunReading(t *testing.T, h HTTP) {
	quiet(t)
	read := reading(t, h)
	for _, w := range crafted {
		read(t, w)
	}
	accepted, random := map[string]int{}, rand.New(rand.NewPCG(6, 7))
	for range 500 {
		for _, from := range read(t, randomWire(random)) {
			accepted[from]++
		}
	}
	for _, way := range h.Ways {
		for from := range strings.FieldsSeq(way.With) {
			if accepted[from] < 10 {
				t.Errorf("%s: only %d requests were let in", from, accepted[from])
			}
		}
	}
}

// FuzzReading looks whether the key is what the handler reads.
func FuzzReading(f *testing.F, h HTTP) {
	for _, w := range crafted {
		f.Add(w.method, w.path, w.query, w.contentType, w.cookie, w.body)
	}
	f.Fuzz(func(t *testing.T, method, path, query, contentType, cookie, body string) {
		quiet(t)
		reading(t, h)(t, wire{method, path, query, contentType, cookie, body})
	})
}

var methods = []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE"}

// reading returns what sends a request to each pair of a key function and a handler that reads so, compares, and tells
// which key functions have let it in.
func reading(t *testing.T, h HTTP) func(*testing.T, wire) []string {
	locker := newRecorder(t)
	var found string
	var failed error
	type pair struct {
		from    string
		way     Way
		service http.Handler
	}
	var pairs []pair
	for _, way := range h.Ways {
		for from := range strings.FieldsSeq(way.With) {
			var routes []Route
			for _, method := range methods {
				routes = append(routes, Route{Method: method, Path: "/o/:order", Key: Key{From: from, Name: "order"},
					Options: HTTPOptions{Options: Options{Locker: locker}},
					Handler: func(_ http.ResponseWriter, r *http.Request) error { found, failed = way.Read(r); return nil }})
			}
			pairs = append(pairs, pair{from, way, h.Mount(t, routes...)})
		}
	}
	return func(t *testing.T, w wire) (letIn []string) {
		t.Helper()
		for _, p := range pairs {
			r, err := w.request()
			if err != nil {
				return nil
			}
			p.service.ServeHTTP(httptest.NewRecorder(), r)
			keys := locker.take()
			if len(keys) == 0 {
				continue
			}
			letIn = append(letIn, p.from)
			if failed == nil && found != "" && keys[0] != admit.Key("order", found) {
				t.Errorf("%+v\nhas by %s the key %q, and %s finds %q", w, p.from, keys[0], p.way.Name, found)
			}
		}
		return letIn
	}
}

// randomWire makes a request in which the order may stand anywhere, as anything, under any name that looks like it.
func randomWire(random *rand.Rand) wire {
	one := func(of ...string) string { return of[random.IntN(len(of))] }
	rarely := func(s string) string {
		if random.IntN(4) == 0 {
			return s
		}
		return ""
	}
	pair := func() string {
		return one("order", "order", "order", "Order", "ORDER", "%6frder", "x", "") + one("=", "=", "=", "", "==") +
			one("1", "42", "42", "%342", "a+b", "a%20b", "%", "1;order=42", "")
	}
	pairs := func() string {
		text := pair()
		for random.IntN(3) == 0 {
			text += "&" + pair()
		}
		return text
	}
	member := func() string {
		return `"` + one("order", "order", "order", "Order", "ORDER", `\u006frder`, "x", "") + `":` +
			one(`"1"`, `"42"`, "42", "42.0", "4.2e1", `"\u0034\u0032"`, `"&Order=42&"`, `"<r><Order>42</Order></r>"`, `{"order":"42"}`, "null", "[42]", `"\ud800"`)
	}
	members := func() string {
		text := "{" + member()
		for random.IntN(3) == 0 {
			text += "," + member()
		}
		return text + "}" + rarely(one(" ", `{"order":"42"}`, "x"))
	}
	w := wire{method: one(methods...), path: one("42", "%342", "a+b", "a%2562", "a%62", "a%20b", "a%2Fb")}
	w.query, w.cookie = rarely(pairs()), rarely("order="+one("42", "%342", "a+b", "%", `"42"`)+rarely("; order=1"))
	switch random.IntN(5) {
	case 0, 1:
		w.contentType, w.body = "application/json", members()
	case 2:
		w.contentType, w.body = "application/x-www-form-urlencoded", pairs()
	case 3:
		w.contentType, w.body = "multipart/form-data; boundary=b", multipartOf(strings.Split(pairs(), "&")...)
	}
	if random.IntN(4) == 0 {
		w.contentType = one("", "text/plain", "application/json", "application/xml", "text/xml", "application/yaml", "application/x-yaml",
			"application/toml", "application/merge-patch+json", "application/x-www-form-urlencoded", "multipart/form-data; boundary=b",
			"multipart/mixed; boundary=b")
	}
	switch random.IntN(12) {
	case 0:
		w.contentType = strings.ToUpper(w.contentType)
	case 1:
		w.contentType += one("; charset=utf-8", ";", " ", "\t;x", " x", "; x", ", text/plain", "\u00a0", "\u0085;")
	case 2:
		w.contentType = one("\u00a0", ";", "x ") + w.contentType
	}
	return w
}
