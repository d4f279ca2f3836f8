package fiberlock

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/gofiber/fiber/v3"
	"github.com/gofiber/fiber/v3/binder"
	"github.com/gofiber/utils/v2"

	"github.com/latchkit/latchkit/internal/admit/web"
)

// request presents a fiber request to package web, so that keys and fingerprints are those of the
// other adapters. It has only the parts that web reads. Its strings are copies, because fiber reuses
// its buffers.
type request struct {
	*http.Request
	url    url.URL
	c      fiber.Ctx
	target target

	maxBody  int64
	stream   streamReader
	isLoaded bool   // Body has the whole body
	buffered []byte // a streamed body that was read for the key
	bodyErr  error  // why a streamed body is lost

	// needsEndpoint is set if a key function asked for a path parameter, and no route matches.
	needsEndpoint bool
}

// requestKey is where c has its request while a key function runs.
type requestKey struct{}

// requestOf returns the request for a key function, also if a program calls the function itself.
func requestOf(c fiber.Ctx) *request {
	if r, ok := c.RequestCtx().UserValue(requestKey{}).(*request); ok {
		return r
	}
	r := new(request)
	r.init(c, findTarget(c), web.Defaults().MaxBody)
	return r
}

func (r *request) init(c fiber.Ctx, target target, maxBody int64) {
	uri := c.Request().URI()
	path := string(uri.PathOriginal())
	if decoded, err := url.PathUnescape(path); err == nil {
		path = decoded
	}

	r.c, r.target, r.maxBody = c, target, maxBody
	r.url = url.URL{Path: path, RawQuery: string(uri.QueryString())}
	r.Request = (&http.Request{Method: c.Method(), URL: &r.url}).WithContext(c.Context())
	if !c.HasBody() {
		return
	}

	r.stream.c = c
	r.Body, r.ContentLength = &r.stream, int64(max(-1, c.Request().Header.ContentLength()))
	r.Header = http.Header{
		fiber.HeaderContentType:     {boundContentType(c)},
		fiber.HeaderContentEncoding: {strings.Join(headerValues(c, fiber.HeaderContentEncoding), ",")},
	}
}

// addReplayDetails adds what only fingerprints and replays need.
func (r *request) addReplayDetails() {
	r.RequestURI = strings.Clone(r.c.OriginalURL())
	if values := headerValues(r.c, fiber.HeaderAcceptEncoding); values != nil {
		if r.Header == nil {
			r.Header = http.Header{}
		}
		r.Header[fiber.HeaderAcceptEncoding] = values
	}
}

// call runs a user's key function.
func (r *request) call(key KeyFunc) (string, error) {
	r.c.RequestCtx().SetUserValue(requestKey{}, r)
	defer r.c.RequestCtx().RemoveUserValue(requestKey{})

	value, err := key(r.c)
	if r.bodyErr != nil { // even if the function ignored it: the handler would get half a body
		return "", r.bodyErr
	}
	return strings.Clone(value), err
}

// headerValues returns copies of all values of a request header.
func headerValues(c fiber.Ctx, name string) (values []string) {
	for key, value := range c.Request().Header.All() {
		if utils.EqualFold(utils.UnsafeString(key), name) {
			values = append(values, string(value))
		}
	}
	return values
}

// boundContentType returns the Content-Type in the spelling by which web knows the format that fiber
// would parse. fiber binds more types than gin does, such as "text/x+xml".
func boundContentType(c fiber.Ctx) string {
	contentType := string(c.Request().Header.ContentType())
	lower := strings.ToLower(contentType)
	if strings.HasPrefix(lower, fiber.MIMEApplicationForm) {
		return fiber.MIMEApplicationForm
	}

	for _, spelling := range [...]string{lower, withLastSuffix(lower)} {
		switch bound := binder.FilterFlags(utils.ParseVendorSpecificContentType(spelling)); bound {
		case fiber.MIMEApplicationJSON, fiber.MIMEApplicationXML, fiber.MIMETextXML:
			return bound
		case fiber.MIMEApplicationMsgPack:
			return "application/msgpack"
		case fiber.MIMEApplicationCBOR:
			return "application/x-protobuf" // like it, a format that web cannot look into
		}
	}
	return contentType
}

// withLastSuffix turns "application/did+ld+json" into "application/did+json", because fiber binds a
// type by its last suffix from version 3.8 on.
func withLastSuffix(contentType string) string {
	mediaType, _, _ := strings.Cut(contentType, ";")
	if first, last := strings.Index(mediaType, "+"), strings.LastIndex(mediaType, "+"); first < last {
		return mediaType[:first] + mediaType[last:]
	}
	return mediaType
}
