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
// "100 Continue" before it sends. waited is how long the request has waited for its lock.
func Discard(w http.ResponseWriter, r *http.Request, waited time.Duration) {
	if r.ProtoMajor != 1 || r.Header.Get("Expect") != "" {
		return
	}

	body, done := limitReadRate(w, r, maxReadCredit)
	defer done()

	// The server's WriteTimeout has run since the header arrived. The handler of an upload may extend
	// it, but that handler does not run now.
	if server, ok := r.Context().Value(http.ServerContextKey).(*http.Server); ok && server.WriteTimeout > 0 {
		renew := func() error {
			return http.NewResponseController(w).SetWriteDeadline(time.Now().Add(server.WriteTimeout))
		}
		if renew() != nil {
			discardWithin(w, body, r.ContentLength, server.WriteTimeout-waited)
			return
		}
		defer func() { _ = renew() }()
	}
	_, _ = io.Copy(io.Discard, body) // the response is worth sending anyway
}

// discardWithin drops as much of body as leaves time to respond within a timeout that cannot be
// renewed. It takes half of the timeout, and up to 90 % while the upload is on course to end in time.
func discardWithin(w http.ResponseWriter, body io.Reader, length int64, timeout time.Duration) {
	began, buffer := time.Now(), make([]byte, 8<<10)
	for read, allowed := int64(0), timeout/2; time.Since(began) < allowed; {
		n, err := body.Read(buffer)
		if err != nil {
			return
		}

		read += int64(n)
		progress := min(float64(read)/float64(length), 0.9)
		allowed = max(allowed, time.Duration(progress*float64(timeout)))
	}

	// net/http would otherwise read up to 256 KiB more before it sends the response.
	w.Header().Set("Connection", "close")
}
