package adaptertest

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/logtest"
)

// pathCases depend on how the router finds routes and parameters.
var pathCases = []httpCase{
	{"undeclared parameter", undeclaredParam},
	{"no route matched", unmatchedRoute},
	{"levels", middlewareLevels},
	{"escaped paths", escapedPaths},
	{"trailing slash", trailingSlash},
}

// RunPaths runs the cases that depend on the router, so an adapter calls it for each of the router's settings.
func RunPaths(t *testing.T, h HTTP) {
	requireEntries(t, "HTTP.Levels", h.Levels)
	discardLogs(t)
	t.Run("keys", func(t *testing.T) { keys(t, h, "HTTP/1.1") })
	for _, c := range pathCases {
		t.Run(c.name, func(t *testing.T) { c.run(t, h, "HTTP/1.1") })
	}
	t.Run("random paths", func(t *testing.T) { randomPaths(t, h) })
}

// randomPaths checks that random encodings of a path have one key, and different paths different keys.
func randomPaths(t *testing.T, h HTTP) {
	random := rand.New(rand.NewPCG(3, 4))
	keyOf := keyOfPath(t, h)
	resources := map[string]string{} // key → resource
	for _, resource := range []string{"ab", "a b", "a+b", "a%b", "a%62", "a%2562", "a:b", "é", "{a}", `\(a\)`, "a;b=c", "a?b#c", "~", "x.y"} {
		if h.ReadsPlusAsSpace && strings.Contains(resource, "+") {
			continue
		}
		first := keyOf(randomPath(random, resource))
		for range 100 {
			path := randomPath(random, resource)
			if key := keyOf(path); key != first || key == "" {
				t.Fatalf("%s has the key %q, and another encoding of %q has %q; want the same key, not empty", path, key, resource, first)
			}
		}
		if other, taken := resources[first]; taken {
			t.Fatalf("%q and %q both have the key %q, want different keys", resource, other, first)
		}
		resources[first] = resource
	}
}

// FuzzPath checks that two paths have one key if and only if they name one resource.
func FuzzPath(f *testing.F, h HTTP) {
	f.Add("a", "a", uint64(1))
	f.Add("a%62", "ab", uint64(2))
	f.Add("a+b", "a b", uint64(3))
	f.Add("{a}", `\(a\)`, uint64(4))
	f.Fuzz(func(t *testing.T, a, b string, seed uint64) {
		for _, resource := range []string{a, b} {
			if resource == "" || resource == "." || resource == ".." || strings.Contains(resource, "/") {
				t.Skip("no router gives this as the value of one parameter")
			}
			if h.ReadsPlusAsSpace && strings.Contains(resource, "+") {
				t.Skip("this router reads + as a space, so the adapter may refuse the path")
			}
		}
		keyOf, random := keyOfPath(t, h), rand.New(rand.NewPCG(seed, 5))
		x, y := randomPath(random, a), randomPath(random, b)
		if kx, ky := keyOf(x), keyOf(y); (a == b) != (kx == ky) || kx == "" || ky == "" {
			t.Errorf("%s has the key %q, and %s has %q; want two keys that are equal exactly if %q and %q are", x, kx, y, ky, a, b)
		}
	})
}

// keyOfPath returns a function that reports the key that the adapter reads from a path.
func keyOfPath(t *testing.T, h HTTP) func(path string) string {
	locker := &keyRecorder{Locker: noOpLocker}
	handler := h.mount(t, Route{Method: http.MethodPost, Path: "/o/:id", Key: byParam("id"), Options: HTTPOptions{Options: Options{Locker: locker}},
		Handler: func(http.ResponseWriter, *http.Request) error { return nil }})
	return func(path string) string {
		handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, path, nil))
		return strings.Join(locker.take(), " and ")
	}
}

// randomPath returns the path of a resource with random optional escapes.
func randomPath(random *rand.Rand, resource string) string {
	path := "/o/"
	for i := range len(resource) {
		switch c := resource[i]; {
		case isPathChar(c) && random.IntN(2) == 0:
			path += string(rune(c))
		case random.IntN(2) == 0:
			path += fmt.Sprintf("%%%02X", c)
		default:
			path += fmt.Sprintf("%%%02x", c)
		}
	}
	return path
}

// isPathChar reports whether RFC 3986 allows c in a path segment without escaping.
func isPathChar(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.IndexByte("-._~!$&'()*+,;=:@", c) >= 0
}

func undeclaredParam(t *testing.T, h HTTP, proto string) {
	locker := newKeyRecorder(t)
	service := h.start(t, proto, Route{Path: "/o/:id", Key: byParam("orderID"), Options: HTTPOptions{Options: Options{Locker: locker}}})
	logged := logtest.Capture(t)
	got := service.do(t.Context(), http.MethodPost, "/o/42", nil, nil)
	if got.status != http.StatusInternalServerError || len(locker.take()) != 0 {
		t.Errorf("%+v, want 500", got)
	}
	if strings.Contains(got.body, "orderID") {
		t.Errorf("the body is %s, want no mention of the undeclared parameter orderID", got.body)
	}

	service.do(t.Context(), http.MethodPost, "/o/43", nil, nil)
	if text := logged.String(); strings.Count(text, "orderID") != 1 {
		t.Errorf("two requests logged %q, want the parameter once", text)
	}
}

func unmatchedRoute(t *testing.T, h HTTP, proto string) {
	for _, level := range h.Levels {
		t.Run(string(level), func(t *testing.T) {
			locker := newKeyRecorder(t)
			service := h.start(t, proto, Route{Level: level, Path: "/g/o/:id", Key: byParam("id"),
				Options: HTTPOptions{Options: Options{Locker: locker}}})
			for _, q := range []struct {
				method, target string
				status         []int
			}{
				{http.MethodPost, "/nowhere", []int{404}},
				{http.MethodPost, "/g/nowhere", []int{404}},
				{http.MethodGet, "/g/o/42", []int{404, 405}},
				{http.MethodOptions, "/g/o/42", []int{204, 404, 405}},
			} {
				got := service.do(t.Context(), q.method, q.target, nil, nil)
				ok := false
				for _, s := range q.status {
					ok = ok || got.status == s
				}
				if keys := locker.take(); !ok || len(keys) != 0 {
					t.Errorf("%s %s: %d, keys %q; want one of %v and none", q.method, q.target, got.status, keys, q.status)
				}
			}
		})
	}
}

func middlewareLevels(t *testing.T, h HTTP, proto string) {
	for _, level := range h.Levels {
		for _, perRoute := range []bool{false, true} {
			locker, pattern := newKeyRecorder(t), ""
			service := h.start(t, proto, Route{Level: level, Path: "/g/o/:id", Key: byParam("id"),
				Options: HTTPOptions{Options: Options{Locker: locker, PerRoute: perRoute}},
				Handler: func(w http.ResponseWriter, r *http.Request) error { pattern = r.Pattern; return respond(w, nil) }})
			got := service.do(t.Context(), http.MethodPost, "/g/o/42", nil, nil)
			keys := locker.take()
			if got.status != http.StatusCreated || len(keys) != 1 {
				t.Errorf("%s: got %d and the keys %q, want 201 and one key", level, got.status, keys)
				continue
			}
			route := strings.NewReplacer(`\(`, ":", `\)`, "").Replace(keys[0]) // net/http writes {id}
			want := "POST /g/o/:id id:42"
			if strings.HasPrefix(pattern, "/g/o/{") { // a route of chi's does not say its method
				want = strings.TrimPrefix(want, "POST ")
			}
			if perRoute && route != want || !perRoute && keys[0] != "id:42" {
				t.Errorf("%s: got the key %q with per route %v, want %q per route and id:42 otherwise", level, keys[0], perRoute, want)
			}
			if strings.ContainsAny(keys[0], "{}") {
				t.Errorf("%s: the key is %q, want no braces, which choose a slot", level, keys[0])
			}
		}
	}
}

func escapedPaths(t *testing.T, h HTTP, proto string) {
	locker := newKeyRecorder(t)
	service := h.start(t, proto, Route{Path: "/o/:id", Key: byParam("id"), Options: HTTPOptions{Options: Options{Locker: locker}}})
	for target, want := range map[string]string{
		"/o/ab":           "id:ab",
		"/o/a%62":         "id:ab",
		"/o/%61%62":       "id:ab",
		"/o/a%2562":       "id:a%62",
		"/o/a%2562%62":    "id:a%62b",
		"/o/a+b":          "id:a+b",
		"/o/a+b%62":       "id:a+bb",
		"/o/a%2Bb":        "id:a+b",
		"/o/a%20b":        "id:a b",
		"/o/a%20b+%62":    "id:a b+b",
		"/o/%C3%A9":       "id:é",
		"/o/a:b@c":        `id:a\:b@c`,
		"/o/a%3Ab%40c":    `id:a\:b@c`,
		"/o/%25":          "id:%",
		"/o/%E0%A4%A":     "", // no escape at all: net/http refuses it
		"/o/x%3Fy%23%2B+": "id:x?y#++",
	} {
		got := service.do(t.Context(), http.MethodPost, target, nil, nil)
		keys := locker.take()
		if want == "" {
			if len(keys) != 0 {
				t.Errorf("%s: locked %q, want no key", target, keys)
			}
			continue
		}
		if h.ReadsPlusAsSpace && strings.Contains(target, "+") && got.status == http.StatusBadRequest {
			continue
		}
		if got.status != http.StatusCreated || len(keys) != 1 || keys[0] != want {
			t.Errorf("%s: %d, keys %q, want %q", target, got.status, keys, want)
		}
	}
}

func trailingSlash(t *testing.T, h HTTP, proto string) {
	locker := newKeyRecorder(t)
	service := h.start(t, proto, Route{Path: "/o/:id", Key: byParam("id"), Options: HTTPOptions{Options: Options{Locker: locker}}})
	got := service.do(t.Context(), http.MethodPost, "/o/42/", nil, nil)
	for _, key := range locker.take() { // where the framework takes it for the route at all
		if key != "id:42" && key != "id:42/" {
			t.Errorf("the key is %q, want id:42 or id:42/", key)
		}
	}
	if got.status == http.StatusInternalServerError {
		t.Errorf("a trailing slash got %+v, want any status but 500", got)
	}
}
