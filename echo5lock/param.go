package echo5lock

import (
	"github.com/labstack/echo/v5"

	"github.com/latchkit/latchkit/internal/admit/web"
)

// Param returns a key function for a path parameter. The value is decoded exactly once, so it does
// not depend on how the client escaped the path. The name "*" selects the rest of the path.
// A wildcard must end the route, or the value is not decoded.
//
// In the handler, read the id with c.Param, and leave it out of the struct for c.Bind. The body is
// not checked, so it can name an order that is not locked.
//
// Under the router's default settings, pass the result of c.Param to url.PathUnescape if and only if
// the request's URL.RawPath is set, or one id can get two locks.
//
// If the route does not declare the parameter, the response is 500 and the mistake is logged.
// The same happens in a middleware added by Pre, which runs before the router.
func Param(name string) KeyFunc {
	return web.Param(name, func(c *echo.Context) web.PathParam {
		value, declared := c.PathValues().Get(name)
		return web.PathParam{Value: value, Route: c.Path(), Declared: declared, Escaped: paramsAreEscaped(c)}
	})
}

// paramsAreEscaped reports whether the path parameters are still percent-encoded. That depends on router
// settings that a middleware cannot see. Decoding shortens a value, so only undecoded values
// reproduce the raw path.
func paramsAreEscaped(c *echo.Context) bool {
	path := c.Request().URL.RawPath
	if path == "" {
		return false
	}

	var values []any
	for _, v := range c.PathValues() {
		values = append(values, v.Value)
	}
	return c.RouteInfo().Reverse(values...) == path
}
