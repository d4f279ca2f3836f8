package fiberlock

import (
	"reflect"
	"sync"

	"github.com/gofiber/fiber/v3"
	"github.com/valyala/fasthttp"
)

// indexKey is where an app's State has its routeIndex, which all locks of the app share.
const indexKey = "latchkit.routes"

// routeIndex describes the routes of an app. It is never modified after it was built.
type routeIndex struct {
	handlerCount uint32 // of the app at that time
	entries      map[*fiber.Route]*routeEntry
	shadow       func() fasthttp.RequestHandler // built on first use, because a lock on a route needs none
}

// routeEntry is a route, or a middleware that was added by Use or Group.
type routeEntry struct {
	route        *fiber.Route
	position     int // in the order in which fiber tries the routes of a method
	pattern      string
	isEndpoint   bool
	endsWithLock bool // its last handler is a middleware of this package
}

// indexOf returns the index of app, and builds it again if routes were added or removed.
func indexOf(app *fiber.App) *routeIndex {
	if index, ok := fiber.GetState[*routeIndex](app.State(), indexKey); ok && index.handlerCount == app.HandlersCount() {
		return index
	}

	index := newRouteIndex(app)
	app.State().Set(indexKey, index)
	return index
}

func newRouteIndex(app *fiber.App) *routeIndex {
	// Only GetRoutes tells endpoints from middlewares, but it returns copies.
	type identity struct {
		method, path string
		handlers     *fiber.Handler
	}
	identify := func(r *fiber.Route) identity { return identity{r.Method, r.Path, &r.Handlers[0]} }
	isEndpoint := map[identity]bool{}
	for _, route := range app.GetRoutes(true) {
		if len(route.Handlers) > 0 {
			isEndpoint[identify(&route)] = true
		}
	}

	index := &routeIndex{handlerCount: app.HandlersCount(), entries: map[*fiber.Route]*routeEntry{}}
	var inOrder []*routeEntry
	for _, routes := range app.Stack() {
		for position, route := range routes {
			if len(route.Handlers) == 0 {
				continue
			}
			e := &routeEntry{
				route:        route,
				position:     position,
				pattern:      ginPattern(route.Path),
				isEndpoint:   isEndpoint[identify(route)],
				endsWithLock: isLock(route.Handlers[len(route.Handlers)-1]),
			}
			index.entries[route], inOrder = e, append(inOrder, e)
		}
	}
	index.shadow = sync.OnceValue(func() fasthttp.RequestHandler { return newShadow(app, inOrder) })
	return index
}

// isLock reports whether handler was made by By. All such handlers share their code.
func isLock(handler fiber.Handler) bool {
	return reflect.ValueOf(handler).Pointer() == reflect.ValueOf(new(middleware).handle).Pointer()
}

// entry returns the entry of a route. One that the app does not list, as in a test that makes its own
// context, is treated as an endpoint.
func (index *routeIndex) entry(route *fiber.Route) *routeEntry {
	if e := index.entries[route]; e != nil {
		return e
	}
	return &routeEntry{route: route, pattern: ginPattern(route.Path), isEndpoint: true}
}
