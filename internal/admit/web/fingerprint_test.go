package web

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/internal/admit"
)

// Responses are stored under these values, so a change would break retries during an upgrade.
func TestFingerprint_IsStable(t *testing.T) {
	request := func(contentType, body string) *http.Request {
		r := httptest.NewRequest(http.MethodPost, "/pay?a=1", strings.NewReader(body))
		r.Header.Set("Content-Type", contentType)
		return r
	}
	parsed := request("application/x-www-form-urlencoded", "b=2&a=3")
	if err := parsed.ParseForm(); err != nil {
		t.Fatal(err)
	}

	for want, r := range map[string]*http.Request{
		"edd0a759cb7d0d3e79a56f47fe56ba45": request("application/json", `{"amount":5}`),
		"2f3e17335ef5c5d85a4ee28be4360dca": request("multipart/form-data; boundary=xyz", "--xyz\r\n\r\n1\r\n--xyz--"),
		"964c4b6c5ecb5d164081220942486701": parsed,
	} {
		if got, err := defaultFingerprint(r); got != want || err != nil {
			t.Errorf("%s: %s, %v; want %s", r.Header.Get("Content-Type"), got, err, want)
		}
	}
}

// constantFingerprint is a RequestReader whose fingerprint function returns one value for all requests.
type constantFingerprint struct{ keyReader }

func (constantFingerprint) FingerprintValue() (string, error) { return "amount:5", nil }

// wantDistinct fails if one of requests would be taken for a retry of another.
func wantDistinct(t *testing.T, mode FingerprintMode, requests map[string]*http.Request) {
	t.Helper()
	settings := withReplay()
	settings.Fingerprint = mode

	names := map[string]string{} // by fingerprint
	for name, r := range requests {
		request, err := read(t, settings, r, constantFingerprint{constantKey})
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if other, ok := names[request.Fingerprint]; ok {
			t.Errorf("%q and %q have the same fingerprint, want different ones", name, other)
		}
		names[request.Fingerprint] = name
	}
}

func TestFingerprint_CoversMethodAndPath(t *testing.T) {
	request := func(method, strippedPrefix, path string) *http.Request {
		r := httptest.NewRequest(method, strippedPrefix+path, nil)
		r.URL.Path = path
		return r
	}

	for name, mode := range map[string]FingerprintMode{"default": DefaultFingerprint, "custom": CustomFingerprint} {
		t.Run(name, func(t *testing.T) {
			wantDistinct(t, mode, map[string]*http.Request{
				"the first":       request(http.MethodPut, "/shop", "/orders/1"),
				"another method":  request(http.MethodDelete, "/shop", "/orders/1"),
				"another path":    request(http.MethodPut, "/shop", "/orders/2"),
				"another service": request(http.MethodPut, "/refunds", "/orders/1"),
			})
		})
	}
}

func TestFingerprint_CoversParsedFiles(t *testing.T) {
	upload := func(field, filename, content string) *http.Request {
		body := fmt.Sprintf("--b\r\nContent-Disposition: form-data; name=%q; filename=%q\r\n\r\n%s\r\n--b--\r\n", field, filename, content)
		r := httptest.NewRequest(http.MethodPost, "/files", strings.NewReader(body))
		r.Header.Set("Content-Type", "multipart/form-data; boundary=b")
		if err := r.ParseMultipartForm(1 << 10); err != nil {
			t.Fatal(err)
		}
		return r
	}

	wantDistinct(t, DefaultFingerprint, map[string]*http.Request{
		"the first":     upload("invoice", "a.txt", "1"),
		"another field": upload("receipt", "a.txt", "1"),
		"another name":  upload("invoice", "b.txt", "1"),
		"other content": upload("invoice", "a.txt", "2"),
	})
}

func TestFingerprint_ConsumedBody(t *testing.T) {
	drain := func(r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }
	cases := map[string]struct {
		body    string
		chunked bool
		outer   func(*http.Request)
		want    admit.Reason
	}{
		"drained":          {"amount=5", false, drain, admit.Misuse},
		"drained, chunked": {"amount=5", true, drain, admit.Misuse},
		"partly read":      {"amount=5", false, func(r *http.Request) { _, _ = r.Body.Read(make([]byte, 3)) }, admit.Misuse},
		"empty, chunked":   {"", true, func(*http.Request) {}, 0},
		"shortened":        {"amount=5", false, func(r *http.Request) { r.Body = io.NopCloser(strings.NewReader("a=5")) }, 0},
		"shortened, then limited": {"amount=5", false, func(r *http.Request) {
			r.Body = http.MaxBytesReader(nil, io.NopCloser(strings.NewReader("a=5")), 100)
		}, 0},
		"limited, then partly read": {"amount=5", false, func(r *http.Request) {
			r.Body = http.MaxBytesReader(nil, r.Body, 100)
			_, _ = r.Body.Read(make([]byte, 3))
		}, admit.Misuse},
		"limited, then drained, chunked": {"amount=5", true, func(r *http.Request) {
			r.Body = http.MaxBytesReader(nil, r.Body, 100)
			drain(r)
		}, admit.Misuse},
		"replaced by NoBody": {"amount=5", false, func(r *http.Request) { r.Body = http.NoBody }, admit.Misuse},
		"behind a prefetch": {"amount=5", false, func(r *http.Request) {
			drain(r)
			_, _ = read(t, Defaults(), r, constantKey)
		}, admit.Misuse},
	}

	reasons := make(chan admit.Reason, 1)
	for _, http2 := range []bool{false, true} {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			cases[r.URL.Path[1:]].outer(r)
			_, err := read(t, withReplay(), r, constantKey)
			reasons <- reasonOf(err)
		}))
		server.EnableHTTP2 = http2
		server.StartTLS()
		t.Cleanup(server.Close)

		for name, c := range cases {
			for _, expect := range []string{"", "100-continue"} {
				body := io.Reader(strings.NewReader(c.body))
				if c.chunked {
					body = io.MultiReader(body)
				}
				r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL+"/"+name, body)
				if err != nil {
					t.Fatal(err)
				}
				r.Header.Set("Expect", expect)

				response, err := server.Client().Do(r)
				if err != nil {
					t.Fatal(err)
				}
				response.Body.Close()
				if got := <-reasons; got != c.want {
					t.Errorf("%s over %s, Expect %q: %q, want %q", name, response.Proto, expect, got, c.want)
				}
			}
		}
	}
}
