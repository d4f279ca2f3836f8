package fiberlock

import (
	"slices"
	"strings"

	"github.com/gofiber/fiber/v3"
)

// target is what will handle a request. gin matches a route before it runs any middleware. In fiber
// a middleware of a group or the app is a route of its own, and knows only its prefix.
type target struct {
	kind    targetKind
	pattern string // as gin would write it

	// For a lock on a group or the app, the endpoint's parameters.
	names, values []string
}

type targetKind uint8

const (
	noTarget         targetKind = iota // the response will be 404 or 405
	endpointTarget                     // a route
	middlewareTarget                   // no route, but a later middleware, such as a proxy, may respond
)

func findTarget(c fiber.Ctx) target {
	index := indexOf(c.App())
	current := index.entry(c.Route())
	if current.isEndpoint {
		return target{kind: endpointTarget, pattern: current.pattern}
	}

	switch next := index.lookAhead(c, current); {
	case next.endpoint != nil:
		return target{kind: endpointTarget, pattern: next.endpoint.pattern, names: next.endpoint.route.Params, values: next.values}
	case next.hasMiddleware || !current.endsWithLock:
		return target{kind: middlewareTarget, pattern: strings.TrimSuffix(current.pattern, "/") + "/*"}
	default:
		return target{kind: noTarget}
	}
}

// param returns the value that the handler will get from c.Params(name).
func (t target) param(c fiber.Ctx, name string) (value string, declared bool) {
	if i := indexOfParam(c, t.names, name); i >= 0 {
		return t.values[i], true
	}
	return c.Params(name), indexOfParam(c, c.Route().Params, name) >= 0
}

func indexOfParam(c fiber.Ctx, names []string, name string) int {
	if name == "*" || name == "+" {
		name += "1"
	}
	if i := slices.Index(names, name); i >= 0 {
		return i
	}

	i := slices.IndexFunc(names, func(declared string) bool { return strings.EqualFold(declared, name) })
	if i >= 0 && c.App().Config().CaseSensitive {
		return -1
	}
	return i
}

// canonicalPath returns one spelling of the paths that the router treats alike. Under a wildcard the
// path is part of a cooldown's key, and /PAY/ must not be a second operation beside /pay.
func (t target) canonicalPath(c fiber.Ctx, path string) string {
	if !strings.Contains(t.pattern, "*") {
		return t.pattern
	}

	config := c.App().Config()
	if !config.CaseSensitive {
		path = strings.ToLower(path)
	}
	if !config.StrictRouting && len(path) > 1 {
		path = strings.TrimRight(path, "/")
	}
	return path
}

// ginPattern writes a route's path as gin does: without constraints such as <int>, and with * for +.
func ginPattern(path string) string {
	var b strings.Builder
	depth := 0
	for i := 0; i < len(path); i++ {
		switch c := path[i]; {
		case c == '\\' && i+1 < len(path):
			if depth == 0 {
				b.WriteString(path[i : i+2])
			}
			i++
		case c == '<':
			depth++
		case c == '>' && depth > 0:
			depth--
		case depth > 0:
		case c == '+':
			b.WriteByte('*')
		default:
			b.WriteByte(c)
		}
	}
	return b.String()
}
