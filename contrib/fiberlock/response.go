package fiberlock

import (
	"maps"
	"net/http"
	"reflect"
	"slices"

	"github.com/gofiber/fiber/v3"
	"github.com/valyala/fasthttp"
)

// headerOf returns a copy of the header that response would be sent with.
func headerOf(response *fasthttp.Response) http.Header {
	header := http.Header{}
	for name, value := range response.Header.All() {
		header.Add(string(name), string(value))
	}

	// fasthttp computes the length of a body itself, and sends no default type without a body.
	if hasBody(response) {
		header.Del(fiber.HeaderContentLength)
	} else if header.Get(fiber.HeaderContentType) == fiber.MIMETextPlainCharsetUTF8 {
		header.Del(fiber.HeaderContentType)
	}
	return header
}

func hasBody(response *fasthttp.Response) bool {
	return response.IsBodyStream() || len(response.Body()) > 0
}

// statusField is the index of the field in which fasthttp keeps the status, or nil if it has none.
var statusField = func() []int {
	if field, ok := reflect.TypeFor[fasthttp.ResponseHeader]().FieldByName("statusCode"); ok && field.Type.Kind() == reflect.Int {
		return field.Index
	}
	return nil
}()

// hasStatus reports whether a status was set. fasthttp's API does not tell c.Status(200) from a
// handler that did nothing, but after its context has ended only the first is a success.
func hasStatus(response *fasthttp.Response) bool {
	if response.StatusCode() != fiber.StatusOK {
		return true
	}
	return statusField != nil && reflect.ValueOf(&response.Header).Elem().FieldByIndex(statusField).Int() != 0
}

// headerSource is the writer below the Recorder. It only supplies the header, because the response
// is already in fiber's buffer.
type headerSource struct{ header http.Header }

func (h *headerSource) Header() http.Header         { return h.header }
func (h *headerSource) WriteHeader(int)             {}
func (h *headerSource) Write(b []byte) (int, error) { return len(b), nil }

// responseWriter writes a rejection or a replay into fiber's response. Its users call Header first,
// and WriteHeader before Write.
type responseWriter struct {
	c              fiber.Ctx
	before, header http.Header
}

func (w *responseWriter) Header() http.Header {
	if w.header == nil {
		w.before = headerOf(w.c.Response())
		w.header = maps.Clone(w.before)
	}
	return w.header
}

func (w *responseWriter) WriteHeader(status int) {
	header := &w.c.Response().Header
	header.SetStatusCode(status)

	// Delete first, because Del may reorder the values that were already added.
	maps.DeleteFunc(w.header, func(name string, values []string) bool { return slices.Equal(values, w.before[name]) })
	for name := range w.header {
		header.Del(name)
	}
	for name, values := range w.header {
		for _, value := range values {
			header.Add(name, value)
		}
	}
}

func (w *responseWriter) Write(b []byte) (int, error) { return w.c.Write(b) }
