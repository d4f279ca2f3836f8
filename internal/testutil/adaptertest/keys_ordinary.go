package adaptertest

import (
	"bytes"
	"compress/gzip"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// RunKeys checks that ordinary requests get their key, and that each rejection names its cause.
func RunKeys(t *testing.T, h HTTP) {
	discardLogs(t)
	t.Run("accepted", func(t *testing.T) { h.tableInMemory(t, ordinaryRequests()) })
	t.Run("rejected", func(t *testing.T) { h.tableInMemory(t, rejectedRequests()) })
	t.Run("canonical", func(t *testing.T) { h.tableInMemory(t, canonicalRequests()) })
	t.Run("stalled body", func(t *testing.T) { stalledBody(t, h) })
}

// tableInMemory is like table, without a server.
func (h HTTP) tableInMemory(t *testing.T, requests []request) {
	for _, q := range requests {
		t.Run(q.name, func(t *testing.T) {
			h.skipIfListed(t, q.name)
			q.check(t, func(route Route, target string) reply {
				r := httptest.NewRequest(http.MethodPost, target, strings.NewReader(q.body))
				if q.header != nil {
					r.Header = q.header.Clone()
				}
				w := httptest.NewRecorder()
				h.Mount(t, route).ServeHTTP(w, r)
				return reply{status: w.Code, header: w.Header(), body: w.Body.String()}
			})
		})
	}
}

const (
	urlEncoded    = "application/x-www-form-urlencoded"
	multipartType = "multipart/form-data; boundary=b"
	orderURL      = "/o/1?order=42"
)

func contentTypeHeader(contentType string) http.Header {
	return http.Header{"Content-Type": {contentType}}
}

func ordinaryRequests() []request {
	query, form, json := from("query", "order"), from("form", "order"), from("json", "order")
	const object = `{"order":42}`
	requests := []request{
		{name: "form and URL agree", key: form, target: orderURL, header: formType, body: "order=42"},
		{name: "query and form agree", key: query, target: orderURL, header: formType, body: "order=42&Order=42"},
		{name: "query and JSON agree", key: query, target: orderURL, header: jsonType, body: `{"order":4.2e1}`},
		{name: "query and XML agree", key: query, target: orderURL, header: contentTypeHeader("text/xml"), body: `<r order="42"><order>42</order></r>`},
		{name: "JSON and query agree", key: json, target: orderURL, header: jsonType, body: object},
		{name: "equal cookies", key: from("cookie", "order"), header: http.Header{"Cookie": {"order=42; order=42"}}},
		{name: "equal headers", key: from("header", "order"), header: http.Header{"Order": {"42", "42"}}},

		{name: "JSON as text", key: json, header: contentTypeHeader("text/plain;charset=UTF-8"), body: object},
		{name: "JSON as a vendor type", key: json, header: contentTypeHeader("application/vnd.api+json"), body: object},
		{name: "JSON type in upper case", key: json, header: contentTypeHeader("Application/JSON"), body: object},
		{name: "JSON as a form", key: json, header: formType, body: object},
		{name: "JSON with a BOM", key: json, header: jsonType, body: "\ufeff" + object},
		{name: "JSON with GBK in another field", key: json, header: jsonType, body: "{\"order\":42,\"note\":\"\xb6\xa9\"}"},
		{name: "JSON already decompressed", key: json, header: http.Header{"Content-Encoding": {"gzip"}}, body: object},
		{name: "JSON array index", key: named("order", from("json", "events.0.id")), body: `{"events":[{"id":42},{"id":43}]}`},
		{name: "nested JSON with an unrelated parameter", key: named("order", from("json", "data.object.id")), target: "/o/1?id=shop7",
			header: jsonType, body: `{"data":{"object":{"id":42}}}`},

		{name: "form with a bare percent sign", key: form, header: formType, body: "order=42&note=50% off; today"},
		{name: "form with a malformed type", key: form, header: contentTypeHeader(urlEncoded + "; text/html; charset=utf-8"), body: "order=42"},
		{name: "form at the field limit", key: form, header: formType, body: "order=42" + strings.Repeat("&x", 9999)},

		{name: "query with unrelated XML", key: query, target: orderURL, header: contentTypeHeader("application/xml"),
			body: `<?xml version="1.0" encoding="GBK"?><order><item><order>1</order></item></order>`},
		{name: "query with unrelated YAML", key: query, target: orderURL, header: contentTypeHeader("application/yaml"), body: "sort_order: 1"},
		{name: "query with unrelated MessagePack", key: query, target: orderURL, header: contentTypeHeader("application/msgpack"), body: "\x81\xa1x\x01"},
		{name: "query with unrelated invalid JSON", key: query, target: orderURL, header: jsonType, body: "note=1"},
		{name: "query with an object of its name", key: query, target: orderURL, header: jsonType, body: `{"order":{"note":1}}`},
		{name: "query with a large unbound upload", key: query, target: orderURL, header: contentTypeHeader("application/geo+json"), body: strings.Repeat(" ", 1<<20+1)},
	}
	for i := range requests {
		requests[i].want = "order:42"
	}
	return requests
}

func rejectedRequests() []request {
	query, form, json := from("query", "order"), from("form", "order"), from("json", "order")
	const tooLarge, unsupported = http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType
	const differs = "different values"

	var compressed bytes.Buffer
	writer := gzip.NewWriter(&compressed)
	_, _ = writer.Write([]byte(`{"order":42}`)) // Writing to memory cannot fail.
	_ = writer.Close()
	gzipped := http.Header{"Content-Type": {"application/json"}, "Content-Encoding": {"gzip"}}

	return []request{
		{name: "gzip", key: json, header: gzipped, body: compressed.String(), status: unsupported, detail: "compressed"},
		{name: "gzip with a query key", key: query, target: orderURL, header: gzipped, body: compressed.String(), status: unsupported, detail: "compressed"},
		{name: "GBK value", key: json, body: "{\"order\":\"\xb6\xa9\"}", detail: "UTF-8"},
		{name: "UTF-16", key: json, body: "\xff\xfe{\x00}\x00", detail: "UTF-8"},
		{name: "deep JSON", key: json, body: `{"order":42,"x":` + strings.Repeat("[", 100_000), detail: "nested more than 10000"},
		{name: "deep XML", key: query, target: orderURL, header: contentTypeHeader("text/xml"), body: strings.Repeat("<a>", 10_001), detail: "nested more than 10000"},
		{name: "huge number", key: json, body: `{"order":1e` + strings.Repeat("9", 9000) + "}", detail: "too large"},
		{name: "too many fields", key: form, header: formType, body: "order=42" + strings.Repeat("&x", 10_000), status: tooLarge, detail: "10000 fields"},
		{name: "too many parts", key: form, header: contentTypeHeader(multipartType), status: tooLarge, detail: "1000 parts",
			body: multipartOf(strings.Split("order=42"+strings.Repeat("&x=1", 1000), "&")...)},
		{name: "too many parameters", key: query, target: orderURL + strings.Repeat("&x", 10_000), detail: "10000 parameters"},
		{name: "too many cookies", key: from("cookie", "order"), header: http.Header{"Cookie": {"order=42" + strings.Repeat("; x=1", 3000)}}, detail: "3000 cookies"},
		{name: "truncated multipart form", key: form, header: contentTypeHeader(multipartType), body: strings.TrimSuffix(multipartOf("order=42"), "--b--\r\n"), detail: "incomplete"},
		{name: "bare percent sign in the value", key: form, header: formType, body: "order=50%", detail: "percent-encoded"},
		{name: "JSON for a form key", key: form, header: jsonType, body: `{"order":42}`, status: unsupported, detail: urlEncoded},
		{name: "JSON as a form for a form key", key: form, header: formType, body: `{"order":42}`, detail: "the body is JSON"},
		{name: "form without a type", key: form, body: "order=42", status: unsupported, detail: urlEncoded},

		{name: "XML differs", key: query, target: orderURL, header: contentTypeHeader("application/xml"), body: "<r><Order>4<![CDATA[3]]></Order></r>", detail: differs},
		{name: "JSON array differs", key: query, target: orderURL, header: jsonType, body: `{"order":[42,43]}`, detail: differs},
		{name: "form inside JSON differs", key: json, header: formType, body: `{"order":42,"x":"&order=43&"}`, detail: differs},
		{name: "nested JSON that Bind would not read", key: from("json", "order.id"), target: "/o/1?id=43", header: formType,
			body: `{"order":{"id":42}}`, detail: `the query parameter "id"`},
		{name: "YAML has the name", key: query, target: orderURL, header: contentTypeHeader("application/yaml"), body: "Order: 43", status: unsupported, detail: "Content-Type"},
		{name: "TOML escapes the name", key: query, target: orderURL, header: contentTypeHeader("application/toml"), body: `"\u006frder" = 43`, status: unsupported},
		{name: "MessagePack array", key: query, target: orderURL, header: contentTypeHeader("application/msgpack"), body: "\x91\x2b", status: unsupported},
	}
}

func canonicalRequests() []request {
	const id = "f81d4fae-7dec-11d0-a765-00a0c91e6bf6"
	asInt := func(key Key) Key { return Key{From: "int", Of: []Key{key}} }
	asUUID := func(key Key) Key { return Key{From: "uuid", Of: []Key{key}} }
	param := byParam("id")
	return []request{
		{name: "leading zero", key: asInt(param), target: "/o/042", want: "id:42"},
		{name: "plus sign", key: asInt(param), target: "/o/+42", want: "id:42"},
		{name: "Named outside", key: named("shop:order", asInt(param)), target: "/o/042", want: "shop:order:42"},
		{name: "Named inside", key: asInt(named("order", param)), target: "/o/042", want: "order:42"},
		{name: "part of a Join", key: join(asInt(param), from("query", "q")), target: "/o/042?q=07", want: `id\:42:q\:07`},
		{name: "own function", key: asInt(custom("order:042", nil)), want: "order:42"},
		{name: "own function, named", key: named("order", asInt(custom("042", nil))), want: "order:42"},
		{name: "two spellings", key: asInt(from("query", "order")), target: "/o/1?order=042", header: jsonType, body: `{"order":42}`, want: "order:42"},
		{name: "two numbers", key: asInt(from("query", "order")), target: "/o/1?order=042&order=43", detail: "different values"},
		{name: "not an integer", key: asInt(param), target: "/o/7:42", detail: `"id" must be a decimal integer`},
		{name: "UUID in upper case", key: asUUID(param), target: "/o/" + strings.ToUpper(id), want: "id:" + id},
		{name: "UUID in braces", key: asUUID(param), target: "/o/%7B" + id + "%7D", want: "id:" + id},
		{name: "UUID as a URN", key: asUUID(param), target: "/o/urn:uuid:" + id, want: "id:" + id},
		{name: "not a UUID", key: asUUID(param), detail: "must be a UUID"},
	}
}
