package fiberlock

import (
	"bytes"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/gofiber/fiber/v3"
	"github.com/gofiber/utils/v2"
	"github.com/valyala/fasthttp"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web"
)

// fasthttp and fiber's Bind read more than net/http does: pairs with a semicolon or a bad escape,
// "order[]" for "order", a form in any method, compressed bodies. So a value that web has found is
// also compared with what fiber reads under the same name.

// field returns a function that reads a value by read. It rejects a request in which fiber finds
// another value under name.
func field(what string, read web.Value[*http.Request], name string) web.Value[fiber.Ctx] {
	return func(c fiber.Ctx) (string, error) {
		r := requestOf(c)
		value, err := r.readBody(read)
		if admit.IsAbsent(err) {
			return "", admit.MissingHere(what, r.valuesOf(name))
		}
		if err != nil {
			// Int and UUID accept these values if they differ only in spelling, so fiber's must be among them.
			if keyErr := (*admit.KeyError)(nil); errors.As(err, &keyErr) && len(keyErr.Values) > 0 {
				keyErr.Values = append(keyErr.Values, r.valuesOf(name)...)
			}
			return "", err
		}
		return admit.Only(what, append([]string{value}, r.valuesOf(name)...)...)
	}
}

// valuesOf returns the values that the query and a form body give to name.
func (r *request) valuesOf(name string) (values []string) {
	name = withoutBrackets(name)
	add := func(key, value string) {
		if strings.EqualFold(withoutBrackets(key), name) {
			values = web.AppendValue(values, strings.Clone(value))
		}
	}

	for key, value := range r.c.Request().URI().QueryArgs().All() {
		add(utils.UnsafeString(key), utils.UnsafeString(value))
	}

	switch {
	case r.isMultipart():
		if form, err := r.c.MultipartForm(); err == nil {
			for key, ofKey := range form.Value {
				for _, value := range ofKey {
					add(key, value)
				}
			}
		}
	case r.Header.Get(fiber.HeaderContentType) == fiber.MIMEApplicationForm:
		// Not PostArgs, which would remember an empty form if the type is not yet in lower case, and
		// whose list can take 100 times the size of the body.
		var key, value []byte
		for pair := range bytes.SplitSeq(r.c.Request().Body(), []byte("&")) {
			escapedKey, escapedValue, _ := bytes.Cut(pair, []byte("="))
			key, value = fasthttp.AppendUnquotedArg(key[:0], escapedKey), fasthttp.AppendUnquotedArg(value[:0], escapedValue)
			add(utils.UnsafeString(key), utils.UnsafeString(value))
		}
	}
	return values
}

// brackets rewrites a name as Bind does: "order[]" is "order", and "order[id]" is "order.id".
var brackets = strings.NewReplacer("[]", "", "[", ".", "]", "")

func withoutBrackets(name string) string {
	if !strings.Contains(name, "[") {
		return name
	}
	return brackets.Replace(name)
}

// uncompressed wraps read so that it rejects a body that fiber would decompress and parse.
func uncompressed(read web.Value[*http.Request], isParsed func(contentType string) bool) web.Value[*http.Request] {
	return func(r *http.Request) (string, error) {
		// web recognizes gzip by its first bytes, but has to guess for the other encodings.
		encoding := strings.ToLower(r.Header.Get(fiber.HeaderContentEncoding))
		isOtherEncoding := encoding != "" && encoding != fiber.StrIdentity && encoding != fiber.StrGzip
		if isOtherEncoding && isParsed(r.Header.Get(fiber.HeaderContentType)) {
			return "", &admit.KeyError{
				Reason: admit.UnsupportedMedia,
				Text:   "the body is compressed (gzip or another Content-Encoding); send it uncompressed",
			}
		}
		return read(r)
	}
}

func anyType(string) bool { return true }

// isBoundType reports whether Bind parses a body of a type that boundContentType has returned.
func isBoundType(contentType string) bool {
	switch contentType {
	case fiber.MIMEApplicationJSON, fiber.MIMEApplicationXML, fiber.MIMETextXML, fiber.MIMEApplicationForm, "application/msgpack":
		return true
	default:
		return strings.HasPrefix(strings.ToLower(contentType), fiber.MIMEMultipartForm)
	}
}

func header(name string) web.Value[fiber.Ctx] {
	read, canonical := web.Header(name), http.CanonicalHeaderKey(name)
	return func(c fiber.Ctx) (string, error) {
		r := &http.Request{Header: http.Header{canonical: headerValues(c, name)}}
		if canonical == fiber.HeaderHost {
			r.Host = string(c.Request().Host())
		}
		return read(r)
	}
}

// cookie reads the cookies as fasthttp has parsed them, and as a middleware may have decrypted them.
func cookie(name string) web.Value[fiber.Ctx] {
	admit.RequireName("Cookie", name)
	what := "cookie " + strconv.Quote(name)
	return func(c fiber.Ctx) (string, error) {
		values := []string{string(c.Request().Header.Cookie(name))}

		// Bind takes the last one, in any letter case.
		for key, value := range c.Request().Header.Cookies() {
			if strings.EqualFold(utils.UnsafeString(key), name) {
				values = append(values, string(value))
			}
		}

		if values[0] == "" {
			return "", admit.MissingHere(what, values)
		}
		return admit.Only(what, values...)
	}
}

func param(name string) func(fiber.Ctx) web.PathParam {
	return func(c fiber.Ctx) web.PathParam {
		r := requestOf(c)
		value, declared := r.target.param(c, name)
		if !declared && r.target.kind == middlewareTarget {
			// Report it as missing, which is not logged. The middleware lets the request pass.
			r.needsEndpoint, declared = true, true
		}

		p := web.PathParam{Value: value, Route: r.target.pattern, Declared: declared}
		if strings.ContainsAny(value, "% ") { // otherwise decoding makes no difference
			// With UnescapePath fiber also takes a plus sign for a space.
			p.Escaped = !c.App().Config().UnescapePath
			p.Unclear = !p.Escaped && strings.Contains(value, " ") && slices.Contains(c.Request().URI().PathOriginal(), '+')
		}
		return p
	}
}
