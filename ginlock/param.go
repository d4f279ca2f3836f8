package ginlock

import (
	"strings"

	"github.com/gin-gonic/gin"

	"github.com/latchkit/latchkit/internal/admit/web"
)

// Param returns a key function for a path parameter. The value is decoded exactly once, so it does
// not depend on how the client escaped the path. That also holds if UnescapePathValues is off and
// c.Param returns the escaped value.
//
// In the handler, read the id with c.Param, or with ShouldBindUri into a separate struct. The body
// is not checked, so it can name an order that is not locked.
//
// If the route does not declare the parameter, the response is 500 and the mistake is logged.
func Param(name string) KeyFunc {
	return web.Param(name, func(c *gin.Context) web.PathParam {
		value, declared := c.Params.Get(name)
		p := web.PathParam{Value: value, Route: c.FullPath(), Declared: declared}

		// Without these characters the value is the same whether or not gin decoded it.
		if strings.ContainsAny(value, "% ") {
			// A middleware cannot see the engine's settings, so find out which form of the path
			// the values came from.
			matched := matchedPath(c)
			p.Escaped = !equalIgnoringSlashes(matched, c.Request.URL.Path)

			// With UseRawPath or UseEscapedPath, gin decodes a plus sign as a space.
			p.Unclear = p.Escaped && !equalIgnoringSlashes(matched, c.Request.URL.EscapedPath())
		}
		return p
	})
}

// matchedPath returns the path that gin matched: the route with its parameters filled in.
func matchedPath(c *gin.Context) string {
	path, route := "", c.FullPath()
	for _, p := range c.Params {
		before, after, found := strings.Cut(route, ":"+p.Key)
		if !found {
			before, after, _ = strings.Cut(route, "/*"+p.Key)
		}
		path, route = path+colons.Replace(before)+p.Value, after
	}
	return path + colons.Replace(route)
}

// colons unescapes the literal colons in a route.
var colons = strings.NewReplacer(`\:`, ":")

// equalIgnoringSlashes reports whether a and b are equal apart from slashes, which RemoveExtraSlash drops.
func equalIgnoringSlashes(a, b string) bool {
	return strings.ReplaceAll(a, "/", "") == strings.ReplaceAll(b, "/", "")
}
