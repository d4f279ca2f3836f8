package adaptertest

import (
	"cmp"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/latchkit/latchkit/core"
)

// request is a request and its expected key or rejection.
type request struct {
	name   string
	key    Key
	target string // "/o/42" unless set
	header http.Header
	body   string
	want   string // the key; empty if the request is rejected
	status int    // of the rejection; 400 unless set
	detail string // what the rejection must mention
}

func (h HTTP) table(t *testing.T, proto string, requests []request) {
	// One server and connection serve all rows.
	var current atomic.Pointer[http.Handler]
	service := start(t, proto, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { (*current.Load()).ServeHTTP(w, r) }))

	for _, q := range requests {
		t.Run(q.name, func(t *testing.T) {
			q.check(t, func(route Route, target string) reply {
				handler := h.Mount(t, route)
				current.Store(&handler)
				return service.do(t.Context(), http.MethodPost, target, q.header, strings.NewReader(q.body))
			})
		})
	}
}

// check has send mount a route with q's key function and post q to it, and checks the result.
func (q request) check(t *testing.T, send func(route Route, target string) reply) {
	locker := newKeyRecorder(t)
	ran := false
	got := send(Route{
		Method: http.MethodPost, Path: "/o/:id", Key: q.key, Options: HTTPOptions{Options: Options{Locker: locker}},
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

func custom(key string, err error) Key {
	return Key{From: "custom", Custom: func(*http.Request) (string, error) { return key, err }}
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
