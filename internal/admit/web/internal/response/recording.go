package response

import (
	"context"
	"net/http"
)

// Recording is a [Recorder] as the middleware that created it sees it. Handlers get the Recorder as
// their writer and can find its methods by type assertion, so those that only the middleware may
// call are here.
type Recording struct{ *Recorder }

// Record starts recording the response to r. If detached is set, the handler is not told that its
// client has left. The caller must call [Recording.Finish].
func Record(w http.ResponseWriter, r *http.Request, detached bool) Recording {
	rec := Watch(w)
	rec.isHead = r.Method == http.MethodHead
	rec.detached = detached
	rec.holding = true
	return Recording{rec}
}

// Capture keeps a copy of the response for [Recording.Encode], unless its body is larger than
// maxBody. Call it before the handler runs. ctx is the handler's context.
func (rec Recording) Capture(ctx context.Context, r *http.Request, maxBody int) {
	rec.capture = newCapture(ctx, rec.ResponseWriter.Header(), r, maxBody)
}

// IsCapturing reports whether a copy of the response is still being kept.
func (rec Recording) IsCapturing() bool { return rec.capture != nil }

// IsHijacked reports whether the handler has taken over the connection.
func (rec Recording) IsHijacked() bool { return rec.hijacked }

// HasStatus reports whether the handler has chosen a final status. Unlike [Recorder.HasResponded],
// it does not count a hijack.
func (rec Recording) HasStatus() bool { return rec.status != 0 }

// IsUnderway reports whether the handler has done more than choose a status.
func (rec Recording) IsUnderway() bool {
	return rec.status != 0 && (rec.sent || rec.size > 0 || rec.length > 0)
}

// Finish sends the write that was held back. From then on nothing is held back.
func (rec Recording) Finish() { rec.finish() }
