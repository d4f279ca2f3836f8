package web

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/latchkit/latchkit/internal/admit"
)

const defaultReplayHeader = "Idempotency-Replayed"

// Replay is [Settings.WriteReplay] with the default settings. Released nested modules call it.
func Replay(w http.ResponseWriter, r *http.Request, rejection *admit.Rejection) bool {
	settings := Defaults()
	return settings.WriteReplay(w, r, rejection)
}

// WriteReplay writes the stored response of a rejection to w. It reports false and writes nothing if
// there is none that r can use. The adapter then responds with the rejection, and outer locks do not
// count that response as a success.
func (s *Settings) WriteReplay(w http.ResponseWriter, r *http.Request, rejection *admit.Rejection) bool {
	stored, ok := parseStored(rejection.Stored)
	if !ok || !stored.isDecodableBy(r) {
		admit.MarkRejected(r.Context())
		return false
	}

	header := w.Header()
	for name, values := range stored.header {
		if stored.inherited[name] > 0 {
			values = slices.Concat(header[name], stored.ownValues(name))
		}
		header[name] = values
	}
	header.Set(s.ReplayHeader, "true")

	w.WriteHeader(stored.status)
	if len(stored.body) > 0 {
		_, _ = w.Write(stored.body) // the client may have left
	}
	return true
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
