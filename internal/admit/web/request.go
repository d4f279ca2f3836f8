package web

import (
	"net/http"
	"net/textproto"

	"github.com/latchkit/latchkit/internal/admit"
)

// Header reads a header. An Idempotency-Key may be quoted or bare.
func Header(name string) Value[*http.Request] {
	admit.RequireName("Header", name)
	what := "header " + quoted(name)
	switch canonical := textproto.CanonicalMIMEHeaderKey(name); canonical {
	case "Host": // net/http removes it from r.Header.
		return func(r *http.Request) (string, error) { return admit.Only(what, r.Host) }
	case "Idempotency-Key":
		return func(r *http.Request) (string, error) { return admit.IdempotencyKey(what, r.Header[canonical]...) }
	default:
		return func(r *http.Request) (string, error) { return admit.Only(what, r.Header[canonical]...) }
	}
}

// Cookie reads a cookie.
func Cookie(name string) Value[*http.Request] {
	admit.RequireName("Cookie", name)
	what := "cookie " + quoted(name)
	return func(r *http.Request) (string, error) {
		var values []string
		for _, cookie := range r.CookiesNamed(name) {
			values = append(values, cookie.Value)
		}
		return admit.Only(what, values...)
	}
}
