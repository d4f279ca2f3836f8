package web

import (
	"net/http"
	"path"
	"strings"

	"github.com/latchkit/latchkit/internal/admit"
)

// operation returns the request's operation if the settings need one.
func (s *Settings) operation(r *http.Request, route string) (string, error) {
	switch {
	case s.PerRoute && route == "":
		return "", admit.NotDeclared("a route")
	case s.PerRoute:
		// Only the route counts, or a client could run one handler twice at once by varying the
		// method or the path.
		return route, nil
	case s.HasCooldown():
		return cooldownOperation(r, route), nil
	}
	return "", nil
}

// cooldownOperation names what a request does, for its cooldown.
func cooldownOperation(r *http.Request, route string) string {
	isNetHTTP := route == r.Pattern

	// Outside a router, or in front of another one, only the path identifies the operation.
	switch {
	case route == "":
		route = r.Method + " " + r.URL.Path
	case isSubtree(route):
		route += " " + r.Method + " " + r.URL.Path
	case !strings.Contains(route, " "):
		// chi's patterns have no method, and the handler may switch on it.
		route = r.Method + " " + route
	}

	// Two services behind http.StripPrefix have the same patterns and paths, so the prefix counts.
	prefix, found := strings.CutSuffix(sentPath(r), r.URL.Path)
	if !found {
		return route
	}
	prefix = strings.TrimSuffix(path.Clean("/"+prefix), "/") // a client may send extra slashes

	// In other frameworks a removed part may be a rewrite, and an alias is the same operation. Keep
	// only the part that the outer ServeMux pattern shares.
	mount := strings.TrimSuffix(r.Pattern[max(0, strings.IndexByte(r.Pattern, '/')):], "/")
	for !isNetHTTP && !strings.HasPrefix(mount, prefix) {
		prefix = prefix[:len(prefix)-1]
	}
	return strings.TrimSuffix(prefix, "/") + route
}

// isSubtree reports whether a pattern matches all paths below it. A trailing slash means that in
// http.ServeMux, but not in the frameworks whose parameters start with a colon.
func isSubtree(route string) bool {
	hasWildcard := strings.Contains(route, "/*") || strings.HasSuffix(route, "*") || strings.HasSuffix(route, "...}")
	return hasWildcard || strings.HasSuffix(route, "/") && !strings.Contains(route, "/:")
}
