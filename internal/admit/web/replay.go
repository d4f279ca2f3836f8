package web

import (
	"net/http"

	"github.com/latchkit/latchkit/internal/admit"
	"github.com/latchkit/latchkit/internal/admit/web/internal/reqbody"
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

// bodyDiscarder is implemented by an [Exchange] whose server is not net/http's.
type bodyDiscarder interface {
	// DiscardBody reads and drops what the client is still sending of the body.
	DiscardBody()
}

// discardBeforeReplay reads the rest of an upload if the response will be a replay. A server closes
// a connection that has unread data, so a client or proxy that sends its whole body before it reads
// would lose the response. A client that is refused must not make the server read its upload.
//
// It is not part of WriteReplay, because after a slow body the adapter must first check that its
// pooled context still serves this request.
func discardBeforeReplay(w http.ResponseWriter, r *http.Request, x Exchange, rejection *admit.Rejection) {
	if !reqbody.IsUnbuffered(r) || !response.CanReplay(r, rejection.Stored) {
		return
	}

	if discarder, ok := x.(bodyDiscarder); ok {
		discarder.DiscardBody()
	} else if !admit.HasRequestEnded(r.Context()) { // otherwise w may already serve another request
		reqbody.Discard(w, r)
	}
}
