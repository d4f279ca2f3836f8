package extract

import (
	"fmt"
	"net/http"
	"net/textproto"
	"strconv"
	"strings"

	"github.com/latchkit/latchkit/internal/admit"
)

// Header reads a header. An Idempotency-Key may be quoted or bare.
func Header(name string) Value {
	admit.RequireName("Header", name)
	what := "header " + strconv.Quote(name)
	switch canonical := textproto.CanonicalMIMEHeaderKey(name); canonical {
	case "Host": // net/http removes it from r.Header.
		return func(r *http.Request) (string, error) { return admit.Only(what, r.Host) }
	case "Idempotency-Key":
		return func(r *http.Request) (string, error) { return admit.IdempotencyKey(what, r.Header[canonical]...) }
	default:
		return func(r *http.Request) (string, error) { return admit.Only(what, r.Header[canonical]...) }
	}
}

// maxCookies is the default limit of net/http.
const maxCookies = 3000

// Cookie reads a cookie.
func Cookie(name string) Value {
	admit.RequireName("Cookie", name)
	what := "cookie " + strconv.Quote(name)
	return func(r *http.Request) (string, error) {
		var values []string
		for _, cookie := range r.CookiesNamed(name) {
			values = append(values, cookie.Value)
		}

		// Past its limit net/http returns no cookies at all.
		if len(values) == 0 && strings.Count(strings.Join(r.Header["Cookie"], ";"), ";") >= maxCookies {
			return "", admit.Invalid(fmt.Sprintf("the request has more than %d cookies", maxCookies), nil)
		}
		return admit.Only(what, values...)
	}
}
