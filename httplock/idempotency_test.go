package httplock_test

import (
	"net/http"
	"slices"
	"testing"

	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestIdempotency(t *testing.T) {
	type middleware = func(http.Handler) http.Handler

	adaptertest.RunIdempotency(t, adaptertest.Idempotency[httplock.KeyFunc, httplock.Option, middleware]{
		Keys: keys, Options: options, By: httplock.By, Idempotency: httplock.Idempotency, Optional: httplock.Optional,
		WithFailOpen: httplock.WithFailOpen, WithReplayHeader: httplock.WithReplayHeader, WithFingerprint: httplock.WithFingerprint,
		Mount: func(middlewares []middleware, handle func(adaptertest.Handling) error) http.Handler {
			mux := http.NewServeMux()
			mux.HandleFunc("/o/{id}", func(outer http.ResponseWriter, r *http.Request) {
				var handler http.Handler = adaptertest.Route{Handler: func(w http.ResponseWriter, r *http.Request) error {
					return handle(adaptertest.Handling{
						W: w, R: r, IsWriterWrapped: w != outer,
						MarkFailed: func() { httplock.MarkFailed(r.Context()) },
						MarkDone:   func() { httplock.MarkDone(r.Context()) },
					})
				}}
				for _, wrap := range slices.Backward(middlewares) {
					handler = wrap(handler)
				}
				handler.ServeHTTP(outer, r)
			})
			return adaptertest.RecoverPanics(mux)
		},
	})
}
