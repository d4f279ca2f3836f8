package reqbody

import (
	"io"
	"net/http"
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
	forReads, forWrites := FindConnection(w), findWriter[writeDeadliner](w, true)

	body, done := limitReadRate(forReads, r, maxReadCredit)
	defer done()
	_, _ = io.Copy(io.Discard, body) // the response is worth sending anyway

	// The server's WriteTimeout has run since the header arrived. The handler of an upload may extend
	// it, but that handler does not run now.
	if server, ok := r.Context().Value(http.ServerContextKey).(*http.Server); ok && server.WriteTimeout > 0 && forWrites != nil {
		_ = http.NewResponseController(forWrites).SetWriteDeadline(time.Now().Add(server.WriteTimeout))
	}
}
