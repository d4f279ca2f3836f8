package response

import (
	"context"
	"encoding/json"
	"mime"
	"net/http"
	"slices"
	"strings"
)

// capture is the copy of a response that a Recorder makes for replay.
type capture struct {
	ctx            context.Context // the handler's
	outerHeader    http.Header     // set by outer middlewares before the handler ran
	acceptEncoding []string        // of the request
	maxBody        int

	response      storedResponse
	tooLarge      bool
	hasType       bool // the Content-Type is decided, even if there is none
	writes        int
	flushed       bool
	beganInTime   bool // ctx was still alive when the response began
	errorRendered bool // see Recorder.MarkErrorRendered
}

func newCapture(ctx context.Context, header http.Header, r *http.Request, maxBody int) *capture {
	return &capture{ctx: ctx, outerHeader: header.Clone(), acceptEncoding: r.Header["Accept-Encoding"], maxBody: maxBody}
}

// begin records how the handler changed the header. What outer middlewares set belongs to one
// request, and they set it again for the retry.
func (c *capture) begin(header http.Header) {
	c.beganInTime = c.ctx.Err() == nil
	c.response.header = http.Header{}

	for name, values := range header {
		outer, wasSet := c.outerHeader[name]
		if isNeverStored(name) || wasSet && slices.Equal(values, outer) {
			continue
		}

		c.response.header[name] = slices.Clone(values)
		if n := countInherited(values, outer); n > 0 {
			c.response.setInherited(name, n)
		}
	}

	for name := range c.outerHeader {
		if _, isSet := header[name]; !isSet && !isNeverStored(name) {
			c.response.header[name] = nil
		}
	}

	// net/http does not sniff the type of an encoded body.
	_, c.hasType = header["Content-Type"]
	c.hasType = c.hasType || header.Get("Content-Encoding") != ""
}

// countInherited returns how many of the first values came from outer middlewares. That includes a
// copy of one of them, such as a request ID that an upstream server has sent back.
func countInherited(values, outer []string) int {
	if len(values) < len(outer) || !slices.Equal(values[:len(outer)], outer) {
		return 0
	}

	n := len(outer)
	for n < len(values) && slices.Contains(outer, values[n]) {
		n++
	}
	return n
}

func (c *capture) write(b []byte) {
	c.writes++
	if c.tooLarge || len(c.response.body)+len(b) > c.maxBody {
		c.tooLarge, c.response.body = true, nil
		return
	}
	c.response.body = append(c.response.body, b...)
}

func (c *capture) flush() {
	c.flushed = true
	c.sniffType()
}

// sniffType sets the Content-Type as net/http does if the handler has set none: from what was written
// before the header is sent.
func (c *capture) sniffType() {
	if c.hasType {
		return
	}

	c.hasType, c.response.header["Content-Type"] = true, nil
	if len(c.response.body) > 0 {
		c.response.header.Set("Content-Type", http.DetectContentType(c.response.body))
	}
}

// isOneWrite reports whether the body was written at once, as rendering functions do.
func (c *capture) isOneWrite() bool { return c.writes == 1 && !c.flushed }

// isJSONDocument reports whether the body is one complete JSON value that was written at once.
func (c *capture) isJSONDocument() bool {
	mediaType, _, _ := mime.ParseMediaType(c.response.header.Get("Content-Type"))
	isJSON := mediaType == "application/json" || strings.HasSuffix(mediaType, "+json")
	return isJSON && c.isOneWrite() && json.Valid(c.response.body)
}

// Encode returns the response of a handler that ended with err in its stored form, or nil if a
// replay would not be faithful.
func (rec Recording) Encode(err error) []byte {
	c := rec.capture
	if c == nil || err != nil && !rec.HasResponded() { // an outer middleware will respond to the error
		return nil
	}

	rec.Begin(http.StatusOK)
	if c.tooLarge || !rec.isWhole(err) || hasTrailers(rec.ResponseWriter.Header()) {
		return nil
	}

	if len(c.response.body) > 0 {
		c.sniffType()
	}
	c.response.status = rec.status
	c.response.negotiated = c.acceptEncoding != nil && c.response.isEncoded()
	return c.response.marshal()
}

// isWhole reports whether the handler, which ended with err, finished its response.
func (rec *Recorder) isWhole(err error) bool {
	c := rec.capture

	switch {
	case rec.isHead || rec.forbidsBody():
		return true
	case rec.length != unknownLength:
		return rec.size == rec.length
	case rec.status == http.StatusSeeOther:
		return true // its header says all
	case err != nil && !c.errorRendered:
		return c.isJSONDocument()
	case c.ctx.Err() == nil:
		return true
	}

	// The context has ended, and a handler may stop in silence because of that. It has not if it
	// wrote its response in one step after the end.
	ignoredTheEnd := !c.beganInTime && c.writes <= 1 && !c.flushed
	return ignoredTheEnd || c.isJSONDocument()
}

// hasTrailers reports whether the response has trailers, which the stored form cannot hold.
func hasTrailers(header http.Header) bool {
	for name, values := range header {
		if len(values) > 0 && (name == "Trailer" || strings.HasPrefix(name, http.TrailerPrefix)) {
			return true
		}
	}
	return false
}
