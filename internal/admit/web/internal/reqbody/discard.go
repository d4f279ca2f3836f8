package reqbody

import (
	"io"
	"net/http"
	"reflect"
	"time"
)

// IsUnbuffered reports whether r has a body of known length that has not been buffered. A body of
// unknown length does not count, because it may be a stream that ends only after the response.
func IsUnbuffered(r *http.Request) bool {
	return r.Body != nil && r.ContentLength > 0 && given(r) == nil
}

// Discard reads and drops an unbuffered body, at the minimum read rate. It leaves the body alone over
// HTTP/2, which can end a request without closing its connection, and if the client waits for
// "100 Continue" before it sends.
func Discard(w http.ResponseWriter, r *http.Request) {
	if r.ProtoMajor != 1 || r.Header.Get("Expect") != "" {
		return
	}

	// Both writers are found before the body is read, because a pooled one may serve another request
	// afterwards. Only the write deadline is set behind a writer without Unwrap: a slow client is not
	// dropped there, as for any other body.
	forReads, forWrites := findDeadlines(w, false), findDeadlines(w, true)

	body, done := limitReadRate(forReads, r, maxReadCredit)
	defer done()
	_, _ = io.Copy(io.Discard, body) // the response is worth sending anyway

	// The server's WriteTimeout has run since the header arrived. The handler of an upload may extend
	// it, but that handler does not run now.
	if server, ok := r.Context().Value(http.ServerContextKey).(*http.Server); ok && server.WriteTimeout > 0 {
		_ = http.NewResponseController(forWrites).SetWriteDeadline(time.Now().Add(server.WriteTimeout))
	}
}

// findDeadlines returns the writer in w that sets the connection's deadlines, or else the innermost
// one that it can reach. It follows Unwrap, and with followsField also [embeddedWriter].
func findDeadlines(w http.ResponseWriter, followsField bool) http.ResponseWriter {
	switch wrapper := w.(type) {
	case interface{ SetWriteDeadline(time.Time) error }:
		return w
	case interface{ Unwrap() http.ResponseWriter }:
		return findDeadlines(wrapper.Unwrap(), followsField)
	}

	if inner, ok := embeddedWriter(w); ok && followsField {
		return findDeadlines(inner, followsField)
	}
	return w
}

// embeddedWriter returns the exported embedded field ResponseWriter of w. gin's gzip and most status
// loggers have that field, and no Unwrap.
func embeddedWriter(w http.ResponseWriter) (inner http.ResponseWriter, ok bool) {
	wrapper := reflect.Indirect(reflect.ValueOf(w))
	if wrapper.Kind() != reflect.Struct {
		return nil, false
	}
	field, ok := wrapper.Type().FieldByName("ResponseWriter")
	if !ok || !field.Anonymous {
		return nil, false
	}

	value, err := wrapper.FieldByIndexErr(field.Index)
	if err != nil || !value.CanInterface() {
		return nil, false
	}
	return reflect.TypeAssert[http.ResponseWriter](value)
}
