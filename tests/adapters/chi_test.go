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
		router.Use(recovering)
		for _, r := range routes {
			lock := httplock.By(keys.Make(r.Key), options.Make(r.Options)...)
			router.With(lock).MethodFunc(r.Method, strings.NewReplacer(":id", "{id}", "*rest", "*").Replace(r.Path), func(w http.ResponseWriter, req *http.Request) {
				if err := r.Handler(w, req); err != nil && req.Context().Err() == nil {
					w.WriteHeader(http.StatusInternalServerError)
				}
			})
		}
		return router
	},
	Levels: []adaptertest.Level{adaptertest.AtRoute},
	Mute:   true,
}

var keys = adaptertest.Keys[httplock.KeyFunc]{
	Param: func(name string) httplock.KeyFunc { return httplock.URLParam(name, chi.URLParam) },
	Query: httplock.Query, Header: httplock.Header, Cookie: httplock.Cookie, Form: httplock.Form, JSON: httplock.JSON,
	BodyHash: httplock.BodyHash, Named: httplock.Named, Join: httplock.Join,
	Int: httplock.Int, UUID: httplock.UUID, JSONHash: httplock.JSONHash,
	Custom: func(key func(*http.Request) (string, error)) httplock.KeyFunc { return key },
}

var options = adaptertest.OptionSet[httplock.Option]{
	Locker: httplock.WithLocker, Acquire: httplock.WithAcquire, Cooldown: httplock.WithCooldown, RetryAfter: httplock.WithRetryAfter,
	Replay: httplock.WithReplay, MaxReplay: httplock.WithMaxReplay, Detached: httplock.WithDetached,
	PerRoute: httplock.WithPerRoute, MaxBody: httplock.WithMaxBody, AllowDegraded: httplock.WithAllowDegraded,
	Skipper: httplock.WithSkipper, ErrorHandler: httplock.WithErrorHandler,
	Success: func(ok func(int) bool) httplock.Option {
		return httplock.WithSuccess(func(_ *http.Request, status int) bool { return ok(status) })
	},
}

// recovering is chi's own recovery, without its log.
func recovering(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			if recover() != nil {
				w.WriteHeader(http.StatusInternalServerError)
			}
		}()
		next.ServeHTTP(w, r)
	})
}
