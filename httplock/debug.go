package httplock

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"strings"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/internal/admit"
)

// DebugHandler returns a handler that shows the state of one engine, locks: held leases, waiters,
// recent losses and transfers, and the circuit breakers of a fallback. It calls neither the backend
// nor other processes.
//
//	mux.Handle("GET /debug/locks", admin(httplock.DebugHandler(locks)))
//
// A browser gets a page that refreshes itself, with up to 500 rows per table. It also works without
// JavaScript. A request that accepts application/json and not HTML gets all rows as JSON, with
// durations in seconds. "?q=order" filters by key, label or trace ID (see otellock.WithHolderLink).
//
// The handler does no authentication, so mount it behind yours: keys are often personal data (see
// [WithDebugKeys]) and labels name machines. It shows no owner tokens, changes nothing, and is safe
// for concurrent use. DebugHandler panics if locks is nil.
func DebugHandler(locks *core.Locks, opts ...DebugOption) http.Handler {
	admit.RequireFunc("httplock.DebugHandler", locks)
	h := &debugHandler{locks: locks, show: func(key string) string { return key }}
	for _, o := range opts {
		o(h)
	}
	return h
}

// DebugOption configures a [DebugHandler].
type DebugOption func(*debugHandler)

// WithDebugKeys displays show(key) instead of each key, for example to redact or hash it.
func WithDebugKeys(show func(key string) string) DebugOption {
	admit.RequireFunc("WithDebugKeys", show)
	return func(h *debugHandler) { h.show = show }
}

type debugHandler struct {
	locks *core.Locks
	show  func(key string) string
}

func (h *debugHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header.Set("Cache-Control", "no-store")
	header.Set("Vary", "Accept")
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Referrer-Policy", "no-referrer")

	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		header.Set("Allow", "GET, HEAD")
		http.Error(w, "only GET and HEAD are allowed", http.StatusMethodNotAllowed)
		return
	}

	view := h.search(r.URL.Query().Get("q"))
	var err error
	if wantsJSON(r) {
		header.Set("Content-Type", "application/json")
		err = json.NewEncoder(w).Encode(view)
	} else {
		header.Set("Content-Type", "text/html; charset=utf-8")
		header.Set("Content-Security-Policy", debugPolicy())
		err = debugPage().Execute(w, view)
	}
	if err != nil && r.Context().Err() == nil {
		slog.DebugContext(r.Context(), "latchkit: the debug page could not be sent", "error", err)
	}
}

// wantsJSON reports whether r accepts JSON and, unlike a browser, not HTML.
func wantsJSON(r *http.Request) bool {
	accept := strings.ToLower(strings.Join(r.Header.Values("Accept"), ","))
	return strings.Contains(accept, "application/json") && !strings.Contains(accept, "text/html")
}
