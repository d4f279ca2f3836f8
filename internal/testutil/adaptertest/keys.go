package adaptertest

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/core/locktest"
	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

// KeyCases are about key functions. The key of each function is a row in keys, and a request that
// has none is a row in unusableKeys. [RunKeys] has the rows about encodings and error details.
var KeyCases = Feature{
	http: append([]httpCase{
		{"keys", keys},
		{"unusable keys", unusableKeys},
		{"names", namedKeys},
	}, pathCases...),
	redis: []redisCase{{"key names in Redis", keyInRedis}},
}

func keys(t *testing.T, h HTTP, proto string) {
	id := byParam("id")
	h.table(t, proto, []request{
		{name: "param", key: id, want: "id:42"},
		{name: "named param", key: named("order", id), want: "order:42"},
		{name: "named twice", key: named("order", named("x", id)), want: "order:42"},
		{name: "a name with colons", key: named("shop:order", id), want: "shop:order:42"},
		{name: "query", key: from("query", "q"), target: "/o/42?x=1&q=a%20b", want: "q:a b"},
		{name: "query beside a malformed one", key: from("query", "q"), target: "/o/42?q=7&x=%zz&y;z", want: "q:7"},
		{name: "header", key: from("header", "idempotency-key"), header: http.Header{"Idempotency-Key": {"k:1"}}, want: "idempotency-key:k\\:1"},
		{name: "an Idempotency-Key in quotes", key: from("header", "Idempotency-Key"), header: http.Header{"Idempotency-Key": {`"8e03"`}}, want: "Idempotency-Key:8e03"},
		{name: "another header in quotes", key: from("header", "K"), header: http.Header{"K": {`"8e03"`}}, want: `K:"8e03"`},
		{name: "host", key: from("header", "Host"), header: http.Header{"Host": {"shop.example"}}, want: "Host:shop.example"},
		{name: "cookie", key: from("cookie", "session"), header: http.Header{"Cookie": {"a=b; session=s1"}}, want: "session:s1"},
		{name: "form", key: from("form", "id"), target: "/o/42?x=9", header: formType, body: "x=1&id=7", want: "id:7"},
		{name: "json", key: from("json", "order.id"), header: jsonType, body: `{"x":[{}],"order":{"id":"7"}}`, want: "order.id:7"},
		{name: "json number", key: from("json", "id"), header: jsonType, body: ` {"id" : 7.0e0 } `, want: "id:7"},
		{name: "json in another case", key: from("json", "id"), header: jsonType, body: `{"ID":7}`, want: "id:7"},
		{name: "body", key: Key{From: "body"}, body: "abc",
			want: "body:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"},
		{name: "join", key: join(from("query", "a"), from("query", "b")), target: "/o/42?a=x:y&b=z", want: core.JoinKey(`a:x\:y`, "b:z")},
		{name: "join, other parts", key: join(from("query", "a"), from("query", "b")), target: "/o/42?a=x&b=y:z", want: core.JoinKey("a:x", `b:y\:z`)},
		{name: "join of one body", key: join(from("json", "a"), from("json", "b")), header: jsonType, body: `{"a":1,"b":2}`, want: core.JoinKey("a:1", "b:2")},
		{name: "named join", key: named("pair", join(id, from("query", "b"))), target: "/o/42?b=1", want: core.JoinKey("pair", "id:42", "b:1")},
		{name: "a value stays one", key: named("user", id), target: "/o/7:checkout", want: `user:7\:checkout`},
		{name: "braces choose no slot", key: id, target: "/o/%7Ba%7D%5C", want: `id:\(a\)\\`},
		{name: "braces in a header", key: from("header", "K"), header: http.Header{"K": {"}{x}"}}, want: `K:\)\(x\)`},
		{name: "custom", key: custom("order:{7}", nil), want: "order:{7}"},
		{name: "named custom", key: named("order", custom("{7}", nil)), want: `order:\(7\)`},
	})
}

func unusableKeys(t *testing.T, h HTTP, proto string) {
	j := func(name, body string) request {
		return request{name: "json " + name, key: from("json", "order.id"), header: jsonType, body: body}
	}
	head := func(values ...string) http.Header { return http.Header{"K": values} }
	multi := http.Header{"Content-Type": {"multipart/form-data"}}
	h.table(t, proto, []request{
		{name: "no header", key: from("header", "K")},
		{name: "empty header", key: from("header", "K"), header: head("")},
		{name: "header twice", key: from("header", "K"), header: head("1", "2")},
		{name: "no query", key: from("query", "q")},
		{name: "empty query", key: from("query", "q"), target: "/o/42?q="},
		{name: "query twice", key: from("query", "q"), target: "/o/42?q=1&q=2"},
		{name: "query twice, letter case apart", key: from("query", "q"), target: "/o/42?q=1&Q=2"},
		{name: "query beside a form", key: from("query", "q"), target: "/o/42?q=1", header: formType, body: "q=2"},
		{name: "query beside JSON", key: from("query", "q"), target: "/o/42?q=1", header: jsonType, body: `{"Q":2}`},
		{name: "query twice with an escape", key: from("query", "q"), target: "/o/42?q=1&%71=2"},
		{name: "malformed query", key: from("query", "q"), target: "/o/42?q=%zz"},
		{name: "semicolon", key: from("query", "q"), target: "/o/42?q=1;q=2"},
		{name: "no cookie", key: from("cookie", "s")},
		{name: "empty cookie", key: from("cookie", "s"), header: http.Header{"Cookie": {"s="}}},
		{name: "cookie twice", key: from("cookie", "s"), header: http.Header{"Cookie": {"s=1; s=2"}}},
		{name: "form field only in the query", key: from("form", "f"), target: "/o/42?f=1", header: formType, body: "x=1"},
		{name: "form field beside the query", key: from("form", "f"), target: "/o/42?f=1", header: formType, body: "f=2"},
		{name: "form field empty", key: from("form", "f"), header: formType, body: "f="},
		{name: "form field twice", key: from("form", "f"), header: formType, body: "f=1&f=2"},
		{name: "multipart without boundary", key: from("form", "f"), header: multi, body: "f=1"},
		{name: "form field beside a file", key: from("form", "f"), header: http.Header{"Content-Type": {"multipart/form-data; boundary=b"}},
			body: "--b\r\nContent-Disposition: form-data; name=\"f\"; filename=\"f\"\r\n\r\n2\r\n" + multipartOf("f=1")},
		{name: "empty body", key: Key{From: "body"}},
		{name: "no closing quote", key: from("header", "Idempotency-Key"), header: http.Header{"Idempotency-Key": {`"8e03`}}},
		{name: "no opening quote", key: from("header", "Idempotency-Key"), header: http.Header{"Idempotency-Key": {`8e03"`}}},
		{name: "nothing in quotes", key: from("header", "Idempotency-Key"), header: http.Header{"Idempotency-Key": {`""`}}},
		{name: "a key of several KB", key: from("header", "K"), header: head(strings.Repeat("k", 5000))},
		{name: "a key of several KB in JSON", key: from("json", "k"), header: jsonType, body: `{"k":"` + strings.Repeat("k", 100_000) + `"}`},
		{name: "JSON beside the query", key: from("json", "k"), target: "/o/42?k=2", header: jsonType, body: `{"k":1}`},
		{name: "custom error", key: custom("", errors.New("secret"))},
		{name: "custom empty", key: custom("", nil)},
		{name: "named custom empty", key: named("n", custom("", nil))},
		{name: "half a join", key: join(byParam("id"), from("query", "q"))},
		j("absent", `{"order":{}}`), j("no parent", `{}`), j("null", `{"order":{"id":null}}`), j("null parent", `{"order":null}`),
		j("empty", `{"order":{"id":""}}`), j("bool", `{"order":{"id":true}}`), j("object", `{"order":{"id":{}}}`),
		j("array", `{"order":{"id":[1]}}`), j("array as parent", `{"order":[{"id":1}]}`), j("no body", ``),
		j("twice", `{"order":{"id":1,"id":2}}`),
		j("other case", `{"order":{"id":1,"ID":2}}`), j("other case of the parent", `{"Order":{"id":2},"order":{"id":1}}`),
		j("twice with an escape", `{"order":{"id":1,"\u0069d":2}}`), j("twice at the end", `{"order":{"id":1},"x":[],"order":{"id":2}}`),
		j("two documents", `{"order":{"id":1}} {"order":{"id":2}}`), j("cut off", `{"order":{"id":1}`), j("invalid", `order.id=1`),
		j("half a surrogate", `{"order":{"id":"\ud800"}}`), j("invalid UTF-8", "{\"order\":{\"id\":\"\xff\"}}"),
	})
}

func namedKeys(t *testing.T, h HTTP, proto string) {
	for _, isNamed := range []bool{false, true} {
		gate := newGate()
		running := make(chan struct{}, 2)
		block := func(w http.ResponseWriter, _ *http.Request) error {
			running <- struct{}{}
			<-gate
			return respond(w, nil)
		}
		options := HTTPOptions{Options: Options{Locker: locktest.New(t)}}
		user, order := byParam("id"), byParam("id")
		if isNamed {
			user, order = named("user", user), named("order", order)
		}
		service := h.start(t, proto, Route{Path: "/users/:id", Key: user, Options: options, Handler: block},
			Route{Path: "/orders/:id", Key: order, Options: options, Handler: block})
		first := make(chan reply, 1)
		go func() { first <- service.do(t.Context(), http.MethodPost, "/users/7", nil, nil) }()
		wait(t, "the handler to start", running)
		second := make(chan reply, 1)
		go func() { second <- service.do(t.Context(), http.MethodPost, "/orders/7", nil, nil) }()
		if isNamed {
			wait(t, "the second route's handler to start", running)
		} else if got := <-second; got.status != http.StatusConflict {
			t.Errorf("not named: %+v, want 409", got)
		}
		gate.open()
		<-first
		if isNamed {
			<-second
		}
	}
}

func keyInRedis(t *testing.T, h HTTP, server *redistest.Server) {
	rdb := server.Client()
	service := h.start(t, "HTTP/1.1", Route{Path: "/o/:id", Key: byParam("id"), Options: HTTPOptions{Options: Options{Locker: h.onRedis(server).locks(t)}},
		Handler: func(w http.ResponseWriter, r *http.Request) error {
			key := t.Name() + ":id:42"
			if n, err := rdb.Exists(r.Context(), key).Result(); n != 1 || err != nil {
				t.Errorf("EXISTS %s returned %d, %v while the handler runs; want 1", key, n, err)
			}
			return respond(w, nil)
		}})
	if got := service.do(t.Context(), http.MethodPost, "/o/42", nil, nil); got.status != http.StatusCreated {
		t.Errorf("got %+v, want 201", got)
	}
}

// RunKeys checks that ordinary requests get their key, and that each rejection names its cause.
func RunKeys(t *testing.T, h HTTP) {
	discardLogs(t)
	t.Run("accepted", func(t *testing.T) { h.tableInMemory(t, ordinaryRequests()) })
	t.Run("rejected", func(t *testing.T) { h.tableInMemory(t, rejectedRequests()) })
	t.Run("canonical", func(t *testing.T) { h.tableInMemory(t, canonicalRequests()) })
	t.Run("stalled body", func(t *testing.T) { stalledBody(t, h) })
}

const (
	urlEncoded    = "application/x-www-form-urlencoded"
	multipartType = "multipart/form-data; boundary=b"
	orderURL      = "/o/1?order=42"
	methodQuery   = "QUERY"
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
		{name: "query and the form of a QUERY agree", key: query, method: methodQuery, target: orderURL, header: formType, body: "order=42&note=1"},
		{name: "query and JSON agree", key: query, target: orderURL, header: jsonType, body: `{"order":4.2e1}`},
		{name: "query and XML agree", key: query, target: orderURL, header: contentTypeHeader("text/xml"), body: `<r order="42"><order>42</order></r>`},
		{name: "query and JSON in mixed case agree", key: query, target: orderURL, header: contentTypeHeader("Application/JSON"), body: object},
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
		{name: "QUERY for a form key", key: form, method: methodQuery, header: formType, body: "order=42", detail: "POST, PUT or PATCH"},
		{name: "form without a type", key: form, body: "order=42", status: unsupported, detail: urlEncoded},

		{name: "the form of a QUERY differs", key: query, method: methodQuery, target: orderURL, header: formType, body: "order=43", detail: differs},
		{name: "form inside the JSON of a QUERY differs", key: json, method: methodQuery, header: formType, body: `{"order":42,"x":"&order=43&"}`, detail: differs},
		{name: "XML differs", key: query, target: orderURL, header: contentTypeHeader("application/xml"), body: "<r><Order>4<![CDATA[3]]></Order></r>", detail: differs},
		{name: "JSON in mixed case differs", key: query, target: orderURL, header: contentTypeHeader("Application/JSON"), body: `{"order":"1"}`, detail: differs},
		{name: "XML in mixed case differs", key: query, target: orderURL, header: contentTypeHeader("Application/XML"), body: "<r><order>1</order></r>", detail: differs},
		{name: "text XML in mixed case differs", key: query, target: orderURL, header: contentTypeHeader("Text/Xml"), body: "<r><order>1</order></r>", detail: differs},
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

// stalledBody sends half a body and expects 408, whether or not the key needs the body.
func stalledBody(t *testing.T, h HTTP) {
	for _, key := range []Key{from("json", "order"), byParam("id")} {
		if h.Buffered && key.From == "param" {
			continue // a streamed body is left to the handler
		}
		server := httptest.NewUnstartedServer(h.mount(t, Route{
			Method: http.MethodPost, Path: "/o/:id", Key: key, Options: HTTPOptions{Options: Options{Locker: locktest.New(t)}},
			Handler: func(w http.ResponseWriter, _ *http.Request) error { return respond(w, nil) },
		}))
		server.Config.ReadHeaderTimeout, server.Config.ReadTimeout = time.Minute, 50*time.Millisecond
		server.Start()
		t.Cleanup(server.Close)

		conn, err := net.Dial("tcp", server.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		_, _ = io.WriteString(conn, "POST /o/1 HTTP/1.1\r\nHost: shop\r\nContent-Length: 12\r\n\r\n{\"order\"")

		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		_ = response.Body.Close()
		if response.StatusCode != http.StatusRequestTimeout {
			t.Errorf("key from %s: status %d, want 408", key.From, response.StatusCode)
		}
	}
}

// request is a request and its expected key or rejection.
type request struct {
	name   string
	key    Key
	method string // POST unless set
	target string // "/o/42" unless set
	header http.Header
	body   string
	want   string // the key; empty if the request is rejected
	status int    // of the rejection; 400 unless set
	detail string // what the rejection must mention
}

// check has send mount a route with q's key function and send q to it, and checks the result.
func (q request) check(t *testing.T, send func(route Route, target string) reply) {
	locker := newKeyRecorder(t)
	ran := false
	got := send(Route{
		Method: cmp.Or(q.method, http.MethodPost), Path: "/o/:id", Key: q.key, Options: HTTPOptions{Options: Options{Locker: locker}},
		Handler: func(w http.ResponseWriter, _ *http.Request) error { ran = true; return respond(w, nil) },
	}, cmp.Or(q.target, "/o/42"))
	keys := locker.take()

	if q.want != "" {
		if got.status != http.StatusCreated || len(keys) != 1 || keys[0] != q.want {
			t.Errorf("%+v, keys %q; want %q", got, keys, q.want)
		}
		return
	}

	if want := cmp.Or(q.status, http.StatusBadRequest); got.status != want || ran || len(keys) != 0 {
		t.Errorf("%+v, keys %q, ran %v; want %d and neither", got, keys, ran, want)
	}
	if detail := got.problem().Detail; !strings.Contains(detail, q.detail) {
		t.Errorf("the detail is %q, want %q in it", detail, q.detail)
	}
}

func (h HTTP) table(t *testing.T, proto string, requests []request) {
	// One server and connection serve all rows.
	var current atomic.Pointer[http.Handler]
	service := start(t, proto, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { (*current.Load()).ServeHTTP(w, r) }))

	for _, q := range requests {
		t.Run(q.name, func(t *testing.T) {
			q.check(t, func(route Route, target string) reply {
				handler := h.mount(t, route)
				current.Store(&handler)
				return service.do(t.Context(), route.Method, target, q.header, strings.NewReader(q.body))
			})
		})
	}
}

// tableInMemory is like table, without a server.
func (h HTTP) tableInMemory(t *testing.T, requests []request) {
	for _, q := range requests {
		t.Run(q.name, func(t *testing.T) {
			h.skipIfListed(t, q.name)
			q.check(t, func(route Route, target string) reply {
				r := httptest.NewRequest(route.Method, target, strings.NewReader(q.body))
				if q.header != nil {
					r.Header = q.header.Clone()
				}
				w := httptest.NewRecorder()
				h.mount(t, route).ServeHTTP(w, r)
				return reply{status: w.Code, header: w.Header(), body: w.Body.String()}
			})
		})
	}
}
