package extract

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web/internal/reqbody"
)

// Which value a handler gets for a name depends on how it asks. FormValue and Bind merge the query
// with the body, each in its own order. Bind picks its parser by the Content-Type, which the client
// chooses. encoding/json and echo ignore letter case. A client that sends one order here and
// another there could have the first locked and the second processed.
//
// So a handler must read the value as the key function does; see docs/keys.md. As a safety net,
// Query, Form and JSON require the value where they look, and reject a request whose query and body
// disagree. They know only the key's name and the Content-Type, not the handler's struct or parser.
// So they miss a field OrderID for the key order_id, and Query misses JSON that is sent as text.

// field is a name that a request can set in several places.
type field struct {
	name string
	what string // describes the field in errors
}

// Query reads a query parameter.
func Query(name string) Value {
	admit.RequireName("Query", name)
	f := field{name: name, what: "query parameter " + strconv.Quote(name)}
	return func(r *http.Request) (string, error) {
		if exceedsFieldLimit(r.URL.RawQuery) {
			return "", admit.Invalid(fmt.Sprintf("the query has more than %d parameters", maxFields), nil)
		}
		query := f.scanURLEncoded(r.URL.RawQuery)
		if query.err != nil && len(query.exact) == 0 {
			return "", query.err
		}

		inBody, err := f.inBody(r)
		if err != nil {
			return "", err
		}
		return f.resolve(query.exact, slices.Concat(query.similar, f.inValues(r.Form), inBody))
	}
}

// Form reads a field of a URL-encoded or multipart body.
func Form(name string) Value {
	admit.RequireName("Form", name)
	f := field{name: name, what: "form field " + strconv.Quote(name)}
	return func(r *http.Request) (string, error) {
		if format := formatOf(r); format != formatURLEncoded && format != formatMultipart && r.PostForm[name] == nil {
			if r.ContentLength == 0 {
				return "", admit.MissingHere(f.what, f.inQuery(r))
			}
			return "", unsupported("the Content-Type must be application/x-www-form-urlencoded or multipart/form-data")
		}

		form, err := f.inForm(r)
		switch {
		case err != nil:
			return "", err
		case form.err != nil && len(form.exact) == 0:
			return "", form.err
		}
		return f.resolve(form.exact, append(form.similar, f.inQuery(r)...))
	}
}

// resolve returns the value of f. own are its values where the key function looks, and others are
// those in the other places that it checks.
func (f field) resolve(own, others []string) (string, error) {
	if !slices.ContainsFunc(own, func(value string) bool { return value != "" }) {
		return "", admit.MissingHere(f.what, others)
	}
	return admit.Only(f.what, append(own, others...)...)
}

// inQuery returns the values of f in the query, including any that an outer middleware put into
// r.Form.
func (f field) inQuery(r *http.Request) []string {
	query := f.scanURLEncoded(r.URL.RawQuery)
	return slices.Concat(query.exact, query.similar, f.inValues(r.Form))
}

// inValues returns the values of f in any letter case.
func (f field) inValues(values url.Values) (found []string) {
	for name, ofName := range values {
		if strings.EqualFold(name, f.name) {
			found = append(found, ofName...)
		}
	}
	return found
}

// inBody returns the values that the body has under the name of f, going by its Content-Type. A
// body of formatOther is not read.
func (f field) inBody(r *http.Request) ([]string, error) {
	format := formatOf(r)
	if format == formatOther || r.ContentLength == 0 {
		return nil, nil
	}

	values, err := f.inFormat(r, format)
	if errors.Is(err, reqbody.ErrConsumed) {
		return nil, nil // The handler cannot read it either.
	}
	return values, err
}

func (f field) inFormat(r *http.Request, format bodyFormat) ([]string, error) {
	if format == formatURLEncoded || format == formatMultipart {
		form, err := f.inForm(r)
		return append(form.exact, form.similar...), err
	}

	body, err := decodedBody(r)
	switch {
	case err != nil || len(body) == 0:
		return nil, err
	case format == formatJSON:
		return f.inJSON(body)
	case format == formatXML:
		return f.inXML(body)
	case f.mayBeSetBy(format, body):
		return nil, unsupported("a body of this Content-Type might give " + f.what + " another value; send JSON, XML or a form")
	default:
		return nil, nil
	}
}

func unsupported(text string) error {
	return &admit.KeyError{Reason: admit.UnsupportedMedia, Text: text}
}
