package web

import (
	"net/url"

	"github.com/latchkit/latchkit/internal/admit"
)

// PathParam is a path parameter as a router reports it.
type PathParam struct {
	Value    string
	Route    string // the route's pattern, for logs
	Declared bool   // the pattern has this parameter
	Escaped  bool   // Value is still percent-encoded
	Unclear  bool   // the router may have changed Value in an unknown way
}

// Param returns a key function for a path parameter. The value is decoded exactly once, so it does
// not depend on how the client escaped the path.
func Param[C comparable](name string, find func(C) PathParam) Value[C] {
	admit.RequireName("Param", name)
	what := "path parameter " + quoted(name)
	return Keyed(name, func(request C) (string, error) {
		p := find(request)
		switch {
		case !p.Declared && p.Route == "":
			return "", admit.NotDeclared(what + " of a request that has not passed a router")
		case !p.Declared:
			return "", admit.NotDeclared(what + " of the route " + quoted(p.Route))
		case p.Value == "":
			return "", admit.Missing(what)
		case p.Unclear:
			return "", admit.Invalid(what+` is ambiguous; write a plus sign as "%2B" and a space as "%20"`, nil)
		case !p.Escaped:
			return p.Value, nil
		}

		decoded, err := url.PathUnescape(p.Value)
		if err != nil {
			return "", BadEscape(what, err)
		}
		return decoded, nil
	})
}

// BadEscape returns the error for a value that is not correctly percent-encoded.
func BadEscape(what string, cause error) error {
	return admit.Invalid(what+` contains a "%" that is not percent-encoded`, cause)
}
