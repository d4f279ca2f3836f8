package httplock

import (
	"net/http"
	"strings"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web"
)

// Param returns a key function for a path parameter of [http.ServeMux]: {name} or {name...}. The
// value does not depend on how the client escaped the path. For other routers see [URLParam].
// On chi, use [URLParam], or an escaped id gets another lock.
//
// In the handler, read the id with r.PathValue, and leave it out of the struct for the body. The
// body is not checked, so it can name an order that is not locked.
//
// If the route does not declare the parameter, the response is 500 and the mistake is logged.
// The same happens if the middleware wraps the router, because parameters are not set yet there.
func Param(name string) KeyFunc {
	return web.Param(name, func(r *http.Request) web.PathParam { return pathParam(r, name, r.PathValue(name)) })
}

// URLParam returns a key function that reads a path parameter through the router's own function:
//
//	httplock.By(httplock.URLParam("order", chi.URLParam))
//
// In the handler, read the id with the same function, and leave it out of the struct for the body.
// The body is not checked, so it can name an order that is not locked.
//
// The handler must pass that function's result to url.PathUnescape if and only if r.URL.RawPath is
// set, or one id can get two locks.
//
// get must behave like chi's: it returns the value as it is in r.URL.RawPath if that is set, and
// decoded otherwise. URLParam decodes the former, so the value does not depend on how the client
// escaped the path.
func URLParam(name string, get func(r *http.Request, name string) string) KeyFunc {
	admit.RequireFunc("URLParam", get)
	return web.Param(name, func(r *http.Request) web.PathParam {
		p := pathParam(r, name, get(r, name))
		p.Escaped = r.URL.RawPath != ""
		return p
	})
}

func pathParam(r *http.Request, name, value string) web.PathParam {
	return web.PathParam{Value: value, Route: r.Pattern, Declared: value != "" || declares(r.Pattern, name)}
}

// declares reports whether a ServeMux or chi pattern has {name}, {name...} or {name:regexp}.
func declares(pattern, name string) bool {
	for rest := pattern; ; {
		_, after, found := strings.Cut(rest, "{"+name)
		if !found {
			return false
		}
		if strings.HasPrefix(after, "}") || strings.HasPrefix(after, "...}") || strings.HasPrefix(after, ":") {
			return true
		}
		rest = after
	}
}
