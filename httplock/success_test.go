package httplock_test

import (
	"context"
	"io"
	"net/http"
	"slices"
	"testing"

	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestSuccess(t *testing.T) { adaptertest.SuccessCases.RunHTTP(t, adapter) }

func TestSuccess_Marks(t *testing.T) { api.RunMarks(t) }

func TestSuccess_Rule(t *testing.T) { adaptertest.RunSuccess(t, "net/http", mountChain) }

func keyOf(link adaptertest.Link) httplock.KeyFunc {
	if link.IsKeyless {
		return httplock.Optional(httplock.Header("Absent"))
	}
	return httplock.Param("id")
}

func mountChain(chain []adaptertest.Link) http.Handler {
	var handler http.Handler
	for _, link := range slices.Backward(chain) {
		if link.Step == nil {
			handler = httplock.By(keyOf(link), options.Make(link.Lock)...)(handler)
		} else {
			handler = asHandler(link.Step, handler)
		}
	}

	mux := http.NewServeMux()
	mux.Handle("POST /{id}", handler)
	return adaptertest.RecoverPanics(mux)
}

func asHandler(step func(adaptertest.Actions), next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		step(adaptertest.Actions{
			Next:       func() { next.ServeHTTP(w, r) },
			Context:    func() context.Context { return r.Context() },
			SetContext: func(ctx context.Context) { r = r.WithContext(ctx) },
			Writer:     w,
			NoContent:  w.WriteHeader,
			JSON:       func(status int) { w.WriteHeader(status); _, _ = io.WriteString(w, `"body"`) },
			MarkDone:   func() { httplock.MarkDone(r.Context()) },
			MarkFailed: func() { httplock.MarkFailed(r.Context()) },
		})
	})
}
