package web

import (
	"net/http"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web/internal/response"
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
	if response.Replay(w, r, rejection.Stored, s.ReplayHeader) {
		return true
	}
	admit.MarkRejected(r.Context())
	return false
}
