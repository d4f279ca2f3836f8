package fiberlock

import (
	"cmp"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/gofiber/fiber/v3"
	"github.com/valyala/fasthttp"
)

// indexKey is where an app's State has its routeIndex, which all locks of the app share.
const indexKey = "latchkit.routes"

// routeIndex finds the routes that may match a path, at a cost that does not grow with their number.
// It is never modified after it was built.
type routeIndex struct {
	handlerCount uint32 // of the app at that time
	entries      map[*fiber.Route]*routeEntry
	trees        map[string]*routeNode // by method
}

// routeEntry is a route, or a middleware that was added by Use or Group.
type routeEntry struct {
	route        *fiber.Route
	position     int // in the order in which fiber tries the routes of a method
	pattern      string
	isEndpoint   bool
	endsWithLock bool // its last handler is a middleware of this package
	matcher      func() fasthttp.RequestHandler
}

// routeNode is a path segment.
type routeNode struct {
	static map[string]*routeNode // by the segment in lower case
	param  *routeNode
	exact  []*routeEntry // the patterns that end here
	open   []*routeEntry // prefixes, and patterns that go on in a way that is not indexed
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

	index := &routeIndex{
		handlerCount: app.HandlersCount(),
		entries:      map[*fiber.Route]*routeEntry{},
		trees:        map[string]*routeNode{},
	}
	for _, routes := range app.Stack() {
		for position, route := range routes {
			if len(route.Handlers) == 0 {
				continue
			}
			index.add(&routeEntry{
				route:        route,
				position:     position,
				pattern:      ginPattern(route.Path),
				isEndpoint:   isEndpoint[identify(route)],
				endsWithLock: isLock(route.Handlers[len(route.Handlers)-1]),
				matcher:      sync.OnceValue(func() fasthttp.RequestHandler { return newMatcher(app, route) }),
			})
		}
	}
	return index
}

// isLock reports whether handler was made by By. All such handlers share their code.
func isLock(handler fiber.Handler) bool {
	return reflect.ValueOf(handler).Pointer() == reflect.ValueOf(new(middleware).handle).Pointer()
}

// wholeParam matches a segment that is one required parameter.
var wholeParam = regexp.MustCompile(`^:\w+(<[^<>]*>)?$`)

func (index *routeIndex) add(e *routeEntry) {
	index.entries[e.route] = e
	if index.trees[e.route.Method] == nil {
		index.trees[e.route.Method] = new(routeNode)
	}

	node := index.trees[e.route.Method]
	for segment := range strings.FieldsFuncSeq(e.route.Path, func(c rune) bool { return c == '/' }) {
		switch {
		case wholeParam.MatchString(segment):
			node.param = cmp.Or(node.param, new(routeNode))
			node = node.param
		case strings.ContainsAny(segment, `:*+?\`):
			node.open = append(node.open, e)
			return
		default:
			if node.static == nil {
				node.static = map[string]*routeNode{}
			}
			segment = strings.ToLower(segment)
			node.static[segment] = cmp.Or(node.static[segment], new(routeNode))
			node = node.static[segment]
		}
	}

	if e.isEndpoint {
		node.exact = append(node.exact, e)
	} else {
		node.open = append(node.open, e)
	}
}

// entry returns the entry of a route. One that the app does not list, as in a test that makes its own
// context, is treated as an endpoint.
func (index *routeIndex) entry(route *fiber.Route) *routeEntry {
	if e := index.entries[route]; e != nil {
		return e
	}
	return &routeEntry{route: route, pattern: ginPattern(route.Path), isEndpoint: true}
}

// candidates returns, in fiber's order, the entries after position that may match path.
func (index *routeIndex) candidates(method, path string, position int) []*routeEntry {
	found := index.trees[method].collect(make([]*routeEntry, 0, 8), strings.ToLower(path))
	found = slices.DeleteFunc(found, func(e *routeEntry) bool { return e.position <= position })
	slices.SortFunc(found, func(a, b *routeEntry) int { return a.position - b.position })
	return found
}

func (n *routeNode) collect(found []*routeEntry, path string) []*routeEntry {
	if n == nil {
		return found
	}

	found = append(found, n.open...)
	if path = strings.TrimLeft(path, "/"); path == "" {
		return append(found, n.exact...)
	}

	segment, rest, _ := strings.Cut(path, "/")
	return n.param.collect(n.static[segment].collect(found, rest), rest)
}

// probe is a request to a matcher, and its result.
type probe struct {
	ctx     fasthttp.RequestCtx
	matched bool
	values  []string
}

type probeKey struct{}

var probes = sync.Pool{New: func() any {
	p := new(probe)
	p.ctx.Request.Header.SetMethod(fiber.MethodPost)
	p.ctx.SetUserValue(probeKey{}, p)
	return p
}}

// match reports whether the route matches path, and returns the values of its parameters.
func (e *routeEntry) match(path string) (values []string, ok bool) {
	p := probes.Get().(*probe)
	defer probes.Put(p)

	p.matched, p.values = false, nil
	p.ctx.Request.URI().SetPath(path)
	e.matcher()(&p.ctx)
	return p.values, p.matched
}

// newMatcher returns an app that has only a copy of route. fiber does not export its matching, and
// this way it is exact, including the app's custom constraints.
func newMatcher(app *fiber.App, route *fiber.Route) fasthttp.RequestHandler {
	config := app.Config()
	matcher := fiber.New(fiber.Config{
		CaseSensitive: config.CaseSensitive,
		StrictRouting: config.StrictRouting,
		ErrorHandler:  func(fiber.Ctx, error) error { return nil },
	})

	matcher.Post("/", func(c fiber.Ctx) error {
		p := c.RequestCtx().UserValue(probeKey{}).(*probe)
		p.matched = true
		for _, name := range route.Params {
			p.values = append(p.values, strings.Clone(c.Params(name)))
		}
		return nil
	})
	for _, routes := range matcher.Stack() {
		for _, placeholder := range routes {
			handlers := placeholder.Handlers
			*placeholder = *route
			placeholder.Method, placeholder.Handlers = fiber.MethodPost, handlers
		}
	}
	return matcher.Handler()
}
