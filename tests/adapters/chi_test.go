package adapters

import (
	"net/http"
	"strings"
	"testing"

	"github.com/go-chi/chi/v5"

	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestRequestsOnChi(t *testing.T) { adaptertest.RunHTTP(t, onChi) }

func TestPathsOnChi(t *testing.T) { adaptertest.RunPaths(t, onChi) }

var onChi = adaptertest.HTTP{
	Mount: func(_ *testing.T, routes ...adaptertest.Route) http.Handler {
		router := chi.NewRouter()
		router.Use(adaptertest.RecoverPanics)
		for _, r := range routes {
			lock := httplock.By(keys.Make(r.Key), adaptertest.NetHTTPOptions.Make(r.Options)...)
			router.With(lock).Method(r.Method, strings.NewReplacer(":id", "{id}", "*rest", "*").Replace(r.Path), r)
		}
		return router
	},
	Levels:          []adaptertest.Level{adaptertest.AtRoute},
	NoHandlerErrors: true,
}

var keys = adaptertest.NetHTTPKeys(func(name string) httplock.KeyFunc { return httplock.URLParam(name, chi.URLParam) })
