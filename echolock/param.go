package echolock

import (
	"slices"

	"github.com/labstack/echo/v4"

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
	return web.Param(name, func(c echo.Context) web.PathParam {
		return web.PathParam{
			Value:    c.Param(name),
			Route:    c.Path(),
			Declared: slices.Contains(c.ParamNames(), name),
			Escaped:  c.Request().URL.RawPath != "", // echo matches RawPath whenever it is set.
		}
	})
}
