package adaptertest

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/latchkit/latchkit/core"
)

// BenchmarkOverhead measures what an adapter adds to a bare handler: the difference from "bare".
// bare is a service with the route POST /orders/:order/pay, whose handler sets a status. locked
// returns the same service with the adapter.
func BenchmarkOverhead(b *testing.B, bare http.Handler, locked func(o Options) http.Handler) {
	local, err := core.New(core.Local())
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = local.Close(context.Background()) })
	lease, err := local.Acquire(b.Context(), "order:43") // as ByParam("order") names it
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = lease.Release(context.Background()) })
	for _, c := range []struct {
		name    string
		handler http.Handler
		order   string
	}{
		{"bare", bare, "42"},
		{"no-op locker", locked(Options{Locker: noOpLocker}), "42"},
		{"no-op locker, cooldown", locked(Options{Locker: noOpLocker, Cooldown: time.Second}), "42"},
		{"local", locked(Options{Locker: local}), "42"},
		{"refused", locked(Options{Locker: local}), "43"},
	} {
		b.Run(c.name, func(b *testing.B) {
			r, w := httptest.NewRequest(http.MethodPost, "/orders/"+c.order+"/pay", nil), &discardWriter{header: http.Header{}}
			b.ReportAllocs()
			for b.Loop() {
				clear(w.header)
				c.handler.ServeHTTP(w, r)
			}
			if want := http.StatusConflict; (w.status == want) != (c.name == "refused") {
				b.Errorf("got status %d, want 409 if and only if the key is held", w.status)
			}
		})
	}
}

// discardWriter is a ResponseWriter that keeps only the status.
type discardWriter struct {
	header http.Header
	status int
}

func (n *discardWriter) Header() http.Header         { return n.header }
func (n *discardWriter) Write(p []byte) (int, error) { return len(p), nil }
func (n *discardWriter) WriteHeader(status int)      { n.status = status }
