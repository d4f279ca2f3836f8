package echo5lock

import (
	"github.com/labstack/echo/v5"

	"github.com/latchkit/latchkit/internal/admit/web"
)

// Param returns a key function for a path parameter. The value is decoded exactly once, so it does
// not depend on how the client escaped the path. It differs from c.Param where echo leaves the
// value escaped. The name "*" selects the rest of the path.
//
// In the handler, read the id with c.Param, and leave it out of the struct for c.Bind. The body is
// not checked, so it can name an order that is not locked.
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
