package fiberlock

import (
	"strconv"
	"strings"
	"sync"

	"github.com/gofiber/fiber/v3"
	"github.com/valyala/fasthttp"
)

// newShadow returns an app that has copies of the routes of app, with handlers that only report to a
// probe. fiber does not export its matching, and this way it is exact, including custom constraints.
func newShadow(app *fiber.App, entries []*routeEntry) fasthttp.RequestHandler {
	config := app.Config()
	shadow := fiber.New(fiber.Config{
		CaseSensitive:           config.CaseSensitive,
		StrictRouting:           config.StrictRouting,
		RequestMethods:          config.RequestMethods,
		DisableHeadAutoRegister: true, // app has registered them
		ErrorHandler:            func(fiber.Ctx, error) error { return nil },
	})

	// A route cannot be added as it is, so each overwrites a placeholder.
	byPlaceholder := map[string]*routeEntry{}
	for i, e := range entries {
		path := "/" + strconv.Itoa(i)
		byPlaceholder[path] = e
		shadow.Add([]string{e.route.Method}, path, e.reportMatch)
	}
	for _, placeholders := range shadow.Stack() {
		for _, placeholder := range placeholders {
			route := *byPlaceholder[placeholder.Path].route
			route.Handlers = placeholder.Handlers
			*placeholder = route
		}
	}
	return shadow.Handler()
}

// lookahead is what matches a request after the lock's own route.
type lookahead struct {
	endpoint      *routeEntry // the first one, or nil
	values        []string    // of its parameters
	hasMiddleware bool
}

// probe is a request to a shadow app, and its result.
type probe struct {
	ctx   fasthttp.RequestCtx
	after int // the position of the lock's own route
	lookahead
}

type probeKey struct{}

var probes = sync.Pool{New: func() any {
	p := new(probe)
	p.ctx.SetUserValue(probeKey{}, p)
	return p
}}

// lookAhead routes the request of c through the shadow app, and returns what matches after current.
func (index *routeIndex) lookAhead(c fiber.Ctx, current *routeEntry) lookahead {
	p := probes.Get().(*probe)
	defer probes.Put(p)

	p.after, p.lookahead = current.position, lookahead{}
	p.ctx.Request.Header.SetMethod(c.Method())
	p.ctx.Request.URI().SetPath(c.Path())
	index.shadow()(&p.ctx)
	return p.lookahead
}

// reportMatch is the handler of the entry's copy in the shadow app.
func (e *routeEntry) reportMatch(c fiber.Ctx) error {
	p := c.RequestCtx().UserValue(probeKey{}).(*probe)
	switch {
	case e.position <= p.after:
		return c.Next()
	case !e.isEndpoint:
		p.hasMiddleware = true
		return c.Next()
	}

	p.endpoint = e
	for _, name := range e.route.Params {
		p.values = append(p.values, strings.Clone(c.Params(name)))
	}
	return nil
}
