package response

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// Replay writes the stored response in data to w, and sets the header named marker. It reports false
// and writes nothing if data is not a stored response, or if the client of r cannot decode it.
func Replay(w http.ResponseWriter, r *http.Request, data []byte, marker string) bool {
	stored, ok := parseStored(data)
	if !ok || !stored.isDecodableBy(r) {
		return false
	}

	header := w.Header()
	for name, values := range stored.header {
		if stored.inherited[name] > 0 {
			values = slices.Concat(header[name], stored.ownValues(name))
		}
		header[name] = values
	}
	header.Set(marker, "true")

	w.WriteHeader(stored.status)
	if len(stored.body) > 0 {
		_, _ = w.Write(stored.body) // the client may have left
	}
	return true
}

// CanReplay reports whether [Replay] would write data as the response to r.
func CanReplay(r *http.Request, data []byte) bool {
	stored, ok := parseStored(data)
	return ok && stored.isDecodableBy(r)
}

// isDecodableBy reports whether the client of r accepts the encoding of the stored body.
func (s *storedResponse) isDecodableBy(r *http.Request) bool {
	if !s.isEncoded() {
		return true
	}

	// Without the header a client formally accepts anything, but in practice decodes nothing. It gets
	// the body only if the first request got it without asking too.
	accepted, hasHeader := r.Header["Accept-Encoding"]
	if !hasHeader {
		return !s.negotiated
	}

	for coding := range strings.SplitSeq(strings.Join(s.ownValues("Content-Encoding"), ","), ",") {
		if !acceptsCoding(accepted, strings.TrimSpace(coding)) {
			return false
		}
	}
	return true
}

// acceptsCoding reports whether the values of an Accept-Encoding header allow coding
// (RFC 9110, section 12.5.3).
func acceptsCoding(acceptEncoding []string, coding string) bool {
	if coding == "" || strings.EqualFold(coding, "identity") {
		return true
	}

	byWildcard := false
	for item := range strings.SplitSeq(strings.ToLower(strings.Join(acceptEncoding, ",")), ",") {
		name, parameter, _ := strings.Cut(item, ";")
		weight, err := strconv.ParseFloat(strings.TrimPrefix(strings.TrimSpace(parameter), "q="), 64)
		isAllowed := err != nil || weight > 0

		switch strings.TrimSpace(name) {
		case strings.ToLower(coding):
			return isAllowed
		case "*":
			byWildcard = isAllowed
		}
	}
	return byWildcard
}
