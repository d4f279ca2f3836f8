package echolock

import (
	"slices"

	"github.com/labstack/echo/v4"

	"github.com/latchkit/latchkit/internal/admit/web"
)

// Param returns a key function for a path parameter. The value is decoded exactly once, so it does
// not depend on how the client escaped the path. The name "*" selects the rest of the path.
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
	return web.Param(name, func(c echo.Context) web.PathParam {
		return web.PathParam{
			Value:    c.Param(name),
			Route:    c.Path(),
			Declared: slices.Contains(c.ParamNames(), name),
			Escaped:  c.Request().URL.RawPath != "", // echo matches RawPath whenever it is set.
		}
	})
}
