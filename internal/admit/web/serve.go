package web

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path"
	"strings"

	"github.com/latchkit/latchkit/internal/admit"
)

// Settings are what the options of every HTTP adapter set.
type Settings struct {
	admit.Guard
	ReadSettings
	// MaxReplay is how large a body may be that is kept for those who ask again. 0: no answer is kept.
	MaxReplay int
}

// Defaults are the settings before any option.
func Defaults() Settings { return Settings{ReadSettings: defaultReadSettings(), MaxReplay: 64 << 10} }

// RequireSubmission wants no answers to be kept under the name of a resource: the second thing that a client does to an order
// would get the answer to the first.
func (s *Settings) RequireSubmission(pkg, param string) {
	if s.Replay > 0 {
		panic(fmt.Sprintf(`latchkit: %[1]s.ByParam(%[2]q, WithReplay(…)): an answer belongs to one submission, and not to the %[2]s.
Take two middlewares, the submission outside:
	%[1]s.By(%[1]s.Join(user, %[1]s.Header("Idempotency-Key")), %[1]s.WithReplay(24*time.Hour))
	%[1]s.ByParam(%[2]q)`, pkg, param))
	}
}

// Exchange is a request in its framework: all that an adapter has to say of it.
type Exchange interface {
	RequestReader
	// Route is the method and the pattern by which the request was found; empty outside of a router.
	Route() string
	// Handle runs the handler on r, with what it writes going through o. It returns what went wrong in the words of the
	// framework, and whether the request has succeeded all the same. Afterwards the framework's request is the outer one again.
	Handle(o *Recorder, r *http.Request) (success bool, err error)
}

// Serve runs the handler of x under the lock. A Rejection is what is still to be answered: see Replay and httplock.RefusalOf.
func (s *Settings) Serve(w http.ResponseWriter, r *http.Request, x Exchange) *admit.Rejection {
	route := x.Route()
	request, release, err := s.readRequest(w, r, x)
	defer release()
	if err == nil && request.Key != "" {
		request.Operation, err = s.operation(r, route)
	}
	if err != nil {
		return s.RefuseKey(r.Context(), err)
	}
	admission, rejection := s.Enter(r.Context(), request)
	if rejection != nil {
		return rejection
	}
	o := s.watch(w, r)
	success := false // a panic leaves it so, and passes
	defer func() { admission.Leave(success, o.answer()) }()
	inner, done := under(admission.Context(), o, r)
	defer done()
	success, err = x.Handle(o, inner)
	if !o.Answered() {
		if ended := admission.Context().Err(); ended != nil && (err == nil || errors.Is(err, ended)) { // the handler has broken off
			success, err = false, ended
		}
		if !o.refused.Load() { // else nothing has run under this lock
			rejection = admission.Conclude(admit.Report{Err: err})
		}
	}
	success = success && rejection == nil && !o.hijacked && (!o.refused.Load() || Succeeded(o.status))
	return rejection
}

// operation returns the request's operation where the settings need one.
func (s *Settings) operation(r *http.Request, route string) (string, error) {
	switch {
	case s.PerRoute && route == "":
		return "", admit.NotDeclared("a route")
	case s.PerRoute:
		return route, nil
	case s.HasCooldown():
		return operation(r, route), nil
	}
	return "", nil
}

// operation is what a request does, to be remembered. Outside of a router, or with another one further in, only the path tells.
// A lock by PerRoute does without it: by another method or path a client could run one handler twice at once.
func operation(r *http.Request, route string) string {
	netHTTP := route == r.Pattern
	switch {
	case route == "":
		route = r.Method + " " + r.URL.Path
	case isSubtree(route):
		route += " " + r.Method + " " + r.URL.Path
	case !strings.Contains(route, " "): // chi does not say the method, and a handler may look at it by itself
		route = r.Method + " " + route
	}
	// Behind http.StripPrefix two services have the same patterns and paths. In gin and echo what the pattern further out does not
	// have was no prefix: the path was rewritten.
	prefix, found := strings.CutSuffix(sentPath(r), r.URL.Path)
	if !found {
		return route
	}
	prefix = strings.TrimSuffix(path.Clean("/"+prefix), "/") // a client may send as many slashes as it likes
	mount := strings.TrimSuffix(r.Pattern[max(0, strings.IndexByte(r.Pattern, '/')):], "/")
	for !netHTTP && !strings.HasPrefix(mount, prefix) { // cut prefix down to what mount begins with as well
		prefix = prefix[:len(prefix)-1]
	}
	return strings.TrimSuffix(prefix, "/") + route
}

// isSubtree tells whether a pattern stands for all paths below it. A slash at the end says so to http.ServeMux, but not to gin
// and echo, whose parameters have a colon.
func isSubtree(route string) bool {
	return strings.Contains(route, "/*") || strings.HasSuffix(route, "*") || strings.HasSuffix(route, "...}") ||
		strings.HasSuffix(route, "/") && !strings.Contains(route, "/:")
}

// Succeeded tells whether a final status means success: 2xx.
func Succeeded(status int) bool {
	return status >= http.StatusOK && status < http.StatusMultipleChoices
}

// under returns the request for the handler, with the context of its locks. The caller must call
// done when the handler has returned.
func under(ctx context.Context, o *Recorder, r *http.Request) (inner *http.Request, done func()) {
	if ctx == r.Context() {
		return r, func() {} // no lock was needed
	}
	inner = r.WithContext(context.WithValue(ctx, recorderKey{}, o))
	inner.Body, done = limitReadRate(o.ResponseWriter, r)
	return inner, done
}
