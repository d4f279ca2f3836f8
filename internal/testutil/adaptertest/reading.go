package adaptertest

import (
	"bufio"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/internal/admit"
)

// Accessor is a usual way in which a framework's handlers read a value.
type Accessor struct {
	// Name is what a handler calls.
	Name string
	// With lists the key functions that suit such a handler: "param", "query", "form", "json",
	// "cookie" or "header".
	With string
	// Read returns the value of "order". After an empty value or an error, a handler would reject
	// the request itself.
	Read func(r *http.Request) (string, error)
}

// rawRequest holds the parts of a request that decide where a value is and how it is parsed.
type rawRequest struct{ method, path, query, contentType, cookie, body string }

func (w rawRequest) request() (*http.Request, error) {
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
	return http.ReadRequest(bufio.NewReaderSize(strings.NewReader(text), len(text)))
}

// ambiguousRequests are requests in which different ways of reading could find different orders.
var ambiguousRequests = []rawRequest{
	{"POST", "7", "", "application/json", "", `{"order":"1"}`},
	{"POST", "7", "", "application/xml", "", `{"order":"1","x":"<r><Order>42</Order></r>"}`},
	{"POST", "7", "", "application/xml", "", flatWithXML},
	{"POST", "7", "", "application/xml", "", nestedWithXML},
	{"POST", "7", "", "application/json", "", `{"order_id":"42","order":{"id":"42"}}`},
	{"POST", "7", "", "application/x-www-form-urlencoded", "", `{"order":"1","x":"&Order=42&"}`},
	{"POST", "7", "order=42", "text/plain", "", `{"order":"1"}`},
	{"POST", "7", "order=42", "Application/JSON", "", `{"order":"1"}`},
	{"POST", "7", "order=42", "application/json\t; x=y", "", `{"order":"1"}`},
	{"GET", "7", "order=42", "application/json", "", `{"order":"1"}`},
	{"POST", "7", "order=42", "multipart/form-data; boundary=b", "", multipartOf("order=1")},
	{"DELETE", "7", "order=42", "application/x-www-form-urlencoded", "", "order=1"},
	{methodQuery, "7", "order=42", "application/x-www-form-urlencoded", "", "order=43"},
	{"DELETE", "7", "", "application/x-www-form-urlencoded", "", "order=1"},
	{"POST", "7", "order=1", "application/x-www-form-urlencoded", "", "order=42"},
	{"POST", "7", "order=1", "application/x-www-form-urlencoded", "", "Order=42"},
	{"POST", "7", "order=1", "application/json", "", `{"Order":"42"}`},
	{"POST", "7", "order=1", "application/xml", "", `<r><Order>42</Order></r>`},
	{"DELETE", "7", "order=1", "application/json", "", `{"order":"42"}`},
	{"POST", "7", "order=&order=1", "", "", ""},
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

// RunReading checks with random requests that the key is what each accessor reads under the key's
// name, and that a request that names one order is not rejected.
func RunReading(t *testing.T, h HTTP) {
	discardLogs(t)
	read := newReadingCheck(t, h)
	for _, w := range ambiguousRequests {
		read(t, w)
	}
	accepted, random := map[string]int{}, rand.New(rand.NewPCG(6, 7))
	for range 500 {
		for _, from := range read(t, randomRequest(random)) {
			accepted[from]++
		}
	}
	for range 150 {
		from, w := unambiguousRequest(random)
		if !slices.Contains(read(t, w), from) {
			t.Errorf("%+v\nnames one order, but %s rejects it; want it admitted", w, from)
		}
	}

	for _, way := range h.Accessors {
		for from := range strings.FieldsSeq(way.With) {
			if accepted[from] < 10 {
				t.Errorf("%s: only %d requests were admitted, want at least 10", from, accepted[from])
			}
		}
	}
}

// FuzzReading checks that the key is what each accessor reads, and what each advised binder gets.
func FuzzReading(f *testing.F, h HTTP) {
	for _, w := range ambiguousRequests {
		f.Add(w.method, w.path, w.query, w.contentType, w.cookie, w.body)
	}
	f.Fuzz(func(t *testing.T, method, path, query, contentType, cookie, body string) {
		discardLogs(t)
		w := rawRequest{method, path, query, contentType, cookie, body}
		newReadingCheck(t, h)(t, w)
		checkAdvisedBinders(t, h, w)
	})
}

var methods = []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", methodQuery}

// mountForAllMethods returns a service that handles a rawRequest under key.
func (h HTTP) mountForAllMethods(t *testing.T, key Key, locker *keyRecorder, handler func(http.ResponseWriter, *http.Request) error) http.Handler {
	var routes []Route
	for _, method := range methods {
		routes = append(routes, Route{Method: method, Path: "/o/:order", Key: key,
			Options: HTTPOptions{Options: Options{Locker: locker}}, Handler: handler})
	}
	return h.mount(t, routes...)
}

// newReadingCheck returns a function that sends a request to every pair of a key function and a way of
// reading, compares key and value, and returns the key functions that admitted the request.
func newReadingCheck(t *testing.T, h HTTP) func(*testing.T, rawRequest) []string {
	requireEntries(t, "HTTP.Accessors", h.Accessors)
	locker := &keyRecorder{Locker: noOpLocker}
	var found string
	var failed error
	type pair struct {
		from    string
		way     Accessor
		service http.Handler
	}
	var pairs []pair
	for _, way := range h.Accessors {
		way = failingOnMissing(t, way)
		for from := range strings.FieldsSeq(way.With) {
			read := func(_ http.ResponseWriter, r *http.Request) error { found, failed = way.Read(r); return nil }
			pairs = append(pairs, pair{from, way, h.mountForAllMethods(t, Key{From: from, Name: "order"}, locker, read)})
		}
	}
	return func(t *testing.T, w rawRequest) (admitted []string) {
		t.Helper()
		rejectedBy := map[string]bool{}
		for _, p := range pairs {
			if rejectedBy[p.from] {
				continue // no handler runs, however it would read
			}

			r, err := w.request()
			if err != nil {
				return nil
			}
			p.service.ServeHTTP(httptest.NewRecorder(), r)
			keys := locker.take()
			if len(keys) == 0 {
				rejectedBy[p.from] = true
				continue
			}
			admitted = append(admitted, p.from)
			if failed == nil && found != "" && keys[0] != admit.Key("order", found) {
				t.Errorf("%+v\n%s gives the key %q, but %s finds %q; want the key of that value", w, p.from, keys[0], p.way.Name, found)
			}
		}
		return admitted
	}
}

// randomRequest returns a request that may have the order anywhere, in any form, under any similar name.
func randomRequest(random *rand.Rand) rawRequest {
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
	w := rawRequest{method: one(methods...), path: one("42", "%342", "a+b", "a%2562", "a%62", "a%20b", "a%2Fb")}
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

// unambiguousRequest returns a request that gives the order 42 where the key function from looks, and
// perhaps elsewhere too, in random spellings and among unrelated fields.
func unambiguousRequest(random *rand.Rand) (from string, w rawRequest) {
	one := func(of ...string) string { return of[random.IntN(len(of))] }
	mix := func(separator, required string, optional ...string) string {
		var parts []string
		if required != "" {
			parts = append(parts, required)
		}
		for random.IntN(3) > 0 {
			parts = append(parts, one(optional...))
		}
		random.Shuffle(len(parts), func(i, j int) { parts[i], parts[j] = parts[j], parts[i] })
		return strings.Join(parts, separator)
	}

	from = one("query", "form", "json", "cookie")
	required := map[string]string{from: one("order=42", "%6frder=%342")}
	pairs := []string{"order=42", "ORDER=42", "Order=", "orders=1", "sort_order=1", "note=50%", "a;b", "%zz=1", ""}
	w = rawRequest{method: one(methods...), path: "7", query: mix("&", required["query"], pairs...)}
	w.cookie = mix("; ", "order=42", "order=42", `order="42"`, "x=1", "flag")

	format := one("form", "json", "xml", "other")
	if from == "form" || from == "json" {
		format = from
	}
	if from == "form" {
		w.method = one("POST", "PUT", "PATCH") // net/http reads no URL-encoded body otherwise.
	}
	switch {
	case format == "json":
		member := `"order":` + one("42", `"42"`, "42.0", "4.2e1", "420E-1", `"\u00342"`)
		w.body = one("", " ", "\ufeff") + "{" + mix(",", member, member, `"Order":42`, `"x":{"order":1}`, `"y":1e999`, `"z":"\ud800"`) + "}"
		w.contentType = one("application/json", "application/json", "text/plain", "application/vnd.api+json", urlEncoded, "")
	case format == "form" && random.IntN(2) == 0:
		w.contentType, w.body = urlEncoded, mix("&", required["form"], pairs...)
	case format == "form":
		w.contentType, w.body = multipartType, multipartOf(strings.Split(mix("&", "order=42", "Order=42", "x=1"), "&")...)
	case format == "xml":
		w.contentType = one("application/xml", "text/xml", "application/soap+xml")
		w.body = "<r>" + mix("", "", "<order>42</order>", "<x><order>1</order></x>", "<note>order</note>") + "</r>"
	default:
		w.contentType, w.body = one("application/yaml", "application/toml", "image/png"), "note"
	}

	if w.contentType != "" {
		mediaType, params, _ := strings.Cut(w.contentType, ";")
		w.contentType = one(mediaType, strings.ToUpper(mediaType)) + one("", "; charset=utf-8", `;Charset="UTF-8"`, " ") + ";" + params
	}
	return from, w
}
