package httplock_test

import (
	"net/http"
	"strings"
	"testing"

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

func TestRequests(t *testing.T) { adaptertest.RunHTTP(t, adapter) }

func TestSlowClients(t *testing.T) { adaptertest.RunSlow(t, adapter) }

func TestRequestsOnRedis(t *testing.T) { adaptertest.RunHTTPOnRedis(t, adapter) }

func TestPaths(t *testing.T) { adaptertest.RunPaths(t, adapter) }

func FuzzPath(f *testing.F) { adaptertest.FuzzPath(f, adapter) }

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
