package echolock

import (
	"net/http"
	"sync"

	"github.com/labstack/echo/v4"
)

// routes finds out whether a request has matched a route. echo does not say: it also runs the
// middlewares for "not found" and "method not allowed", and a group has fallback routes of its own
// at and below its prefix.
type routes struct {
	// known caches the real routes. Others may still be added, so they are looked up each time.
	known sync.Map
}

type route struct {
	router       *echo.Router
	method, path string
}

// match reports whether the request has matched a route or, in Pre, whether it will.
func (rs *routes) match(c echo.Context) bool {
	if c.Path() == "" {
		return willMatch(c)
	}

	r := route{routerOf(c), c.Request().Method, c.Path()}
	if _, known := rs.known.Load(r); known {
		return true
	}

	found := r.exists(c)
	if found {
		rs.known.Store(r, true)
	}
	return found
}

// exists reports whether r is a real route. One that is not listed was added directly to the
// Router, and is real.
func (r route) exists(c echo.Context) bool {
	isFallback := r.method == http.MethodOptions || sameCode(c.Handler(), echo.MethodNotAllowedHandler)
	for _, candidate := range r.router.Routes() {
		switch {
		case candidate.Path != r.path:
		case candidate.Method == echo.RouteNotFound: // checked first, because a client may send it as its method
			isFallback = true
		case candidate.Method == r.method:
			return true
		}
	}
	return !isFallback
}

// willMatch routes the request in a scratch context.
func willMatch(c echo.Context) bool {
	scratch := c.Echo().AcquireContext()
	defer c.Echo().ReleaseContext(scratch)
	scratch.Reset(c.Request(), nil)
	routerOf(c).Find(c.Request().Method, echo.GetPath(c.Request()), scratch)
	found := scratch.Path() != ""
	scratch.Reset(nil, nil)
	return found
}

func routerOf(c echo.Context) *echo.Router {
	if r, ok := c.Echo().Routers()[c.Request().Host]; ok {
		return r
	}
	return c.Echo().Router()
}
