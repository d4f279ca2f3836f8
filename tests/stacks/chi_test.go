package stacks_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/go-chi/chi/v5"

	"github.com/latchkit/latchkit/httplock"
	"github.com/latchkit/latchkit/internal/testutil/adaptertest"
)

func TestLock_Chi(t *testing.T) { adaptertest.LockCases.RunHTTP(t, onChi) }

func TestLeaseLost_Chi(t *testing.T) { adaptertest.LeaseLostCases.RunHTTP(t, onChi) }

func TestRejection_Chi(t *testing.T) { adaptertest.RejectionCases.RunHTTP(t, onChi) }

func TestBody_Chi(t *testing.T) { adaptertest.BodyCases.RunHTTP(t, onChi) }

func TestCooldown_Chi(t *testing.T) { adaptertest.CooldownCases.RunHTTP(t, onChi) }

func TestReplay_Chi(t *testing.T) { adaptertest.ReplayCases.RunHTTP(t, onChi) }

func TestSuccess_Chi(t *testing.T) { adaptertest.SuccessCases.RunHTTP(t, onChi) }

func TestStreaming_Chi(t *testing.T) { adaptertest.StreamingCases.RunHTTP(t, onChi) }

func TestKeys_Chi(t *testing.T) { adaptertest.KeyCases.RunHTTP(t, onChi) }

func TestKeys_ChiPaths(t *testing.T) { adaptertest.RunPaths(t, onChi) }

var onChi = adaptertest.HTTP{
	Mount: func(_ *testing.T, routes ...adaptertest.Route) http.Handler {
		router := chi.NewRouter()
		router.Use(adaptertest.RecoverPanics)
		for _, r := range routes {
			lock := httplock.By(chiKeys.Make(r.Key), adaptertest.NetHTTPOptions.Make(r.Options)...)
			router.With(lock).Method(r.Method, strings.NewReplacer(":id", "{id}", "*rest", "*").Replace(r.Path), r)
		}
		return router
	},
	Levels:          []adaptertest.Level{adaptertest.AtRoute},
	NoHandlerErrors: true,
	NoRedis:         true,
}

var chiKeys = adaptertest.NetHTTPKeys(func(name string) httplock.KeyFunc { return httplock.URLParam(name, chi.URLParam) })
