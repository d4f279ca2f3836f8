package httplock_test

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/core"
	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

var adapter = adaptertest.HTTP{
	Mount:           mountServeMux,
	Levels:          []adaptertest.Level{adaptertest.AtRoute},
	NoHandlerErrors: true,
}

var keys, options = adaptertest.NetHTTPKeys(httplock.Param), adaptertest.NetHTTPOptions

func mountServeMux(_ *testing.T, routes ...adaptertest.Route) http.Handler {
	mux := http.NewServeMux()
	for _, r := range routes {
		pattern := r.Method + " " + serveMuxPattern(r.Path)
		mux.Handle(pattern, httplock.By(keys.Make(r.Key), options.Make(r.Options)...)(r))
	}
	return adaptertest.RecoverPanics(mux)
}

// serveMuxPattern turns :name into {name}, and *name into {name...}.
func serveMuxPattern(path string) string {
	segments := strings.Split(path, "/")
	for i, s := range segments {
		if strings.HasPrefix(s, ":") {
			segments[i] = "{" + s[1:] + "}"
		}
		if strings.HasPrefix(s, "*") {
			segments[i] = "{" + s[1:] + "...}"
		}
	}
	return strings.Join(segments, "/")
}

// An adapter links no other framework.
func TestLinks(t *testing.T) {
	adaptertest.WantNoLinks(t, adaptertest.Gin, adaptertest.Echo, adaptertest.Protobuf, adaptertest.Chi, adaptertest.GRPC,
		adaptertest.OpenTelemetry, adaptertest.Breaker, adaptertest.Miniredis, "testing")
}

type middleware = func(http.Handler) http.Handler

var api = adaptertest.Idempotency[httplock.KeyFunc, httplock.Option, middleware]{
	Keys: keys, Options: options, By: httplock.By, Idempotency: httplock.Idempotency, Optional: httplock.Optional,
	WithFailOpen: httplock.WithFailOpen, WithReplayHeader: httplock.WithReplayHeader, WithFingerprint: httplock.WithFingerprint,
	WithoutFingerprint: httplock.WithoutFingerprint, ByParam: httplock.ByParam,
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
}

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

			Lease: func() (*core.Lease, bool) { return core.FromContext(r.Context()) },
		})
	})
}

func withKeyRecorder(key *string) httplock.Option {
	return httplock.WithLocker(adaptertest.RecordingLocker(key))
}

var ok = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
