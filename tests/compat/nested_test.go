package compat

import (
	"net/http"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// nestedReleases are the releases whose nested modules can be installed.
var nestedReleases = []string{sqlFormat1Release, transferRelease, pglockRelease, lockNamesRelease, maxMemoryRelease, emptyPagesRelease, paddingRowsRelease, panicGuardsRelease, ginChainRelease, degradedFenceRelease, checkoutRelease, spentTokenRelease, stuckLocksRelease, errorOfRelease, examplesRelease, copiedStringsRelease, lateCompletionsRelease, laggingNodesRelease, typeCaseRelease, xmlInJSONRelease}

// nestedDirs are the modules that peer/nested.go uses.
var nestedDirs = []string{"echo5lock", "contrib/connectlock", "contrib/fiberlock", "contrib/gocronlock"}

// TestNestedModules runs a process of a release beside two newer ones. "NewRoot" is a service that
// has upgraded only the root module: its released nested modules use the root's internal packages.
func TestNestedModules(t *testing.T) {
	t.Parallel()

	forEachRelease(t, nestedReleases, func(t *testing.T, releaseDir string) {
		oldBinary := buildNestedPeer(t, releaseDir, releaseDir)

		for name, modulesDir := range map[string]string{"NewRoot": releaseDir, "AllNew": repository(t)} {
			t.Run(name, func(t *testing.T) {
				newBinary := buildNestedPeer(t, repository(t), modulesDir)
				d := startDeployment(t, "redis")
				older := startPeer(t, oldBinary, "old", d.backend, d.addrs)
				newer := startPeer(t, newBinary, "new", d.backend, d.addrs)

				for name, test := range map[string]scenario{
					"echo5":   echo5Routes.test,
					"fiber":   fiberRoutes.test,
					"connect": connectRoutes.test,
					"gocron":  testJobRunsOnce,
				} {
					t.Run(name+"/old_then_new", func(t *testing.T) { test(t, d, older, newer, name+"1") })
					t.Run(name+"/new_then_old", func(t *testing.T) { test(t, d, newer, older, name+"2") })
				}
			})
		}
	})
}

// buildNestedPeer builds the peer with the root module of one checkout and the nested modules of
// another, and returns the path of the binary.
func buildNestedPeer(t *testing.T, libraryDir, modulesDir string) string {
	t.Helper()

	dir := newPeerModule(t, libraryDir, "main.go", "nested.go")
	listImports := []string{"list", "-mod=mod", "-test", "-deps"}
	for _, nested := range nestedDirs {
		module := path.Join(rootModule, nested)
		run(t, dir, outsideWorkspace, "go", "mod", "edit", "-require="+module+"@v0.0.0", "-replace="+module+"="+filepath.Join(modulesDir, nested))
		listImports = append(listImports, module+"/...")
	}
	binary := buildPeerIn(t, dir, libraryDir)

	// go mod tidy in a user's module also resolves the imports of the nested modules' tests.
	run(t, dir, outsideWorkspace, "go", listImports...)
	return binary
}

// adapterRoutes are the routes of one adapter in peer/nested.go.
type adapterRoutes struct {
	lock, replay httpCall
	urlCommand   string // returns the URL of the adapter's server, if it has its own
}

var (
	echo5Routes = adapterRoutes{
		lock:   httpCall{"/echo5/lock/KEY", "application/json", `{"amount": 5}`},
		replay: httpCall{"/echo5/replay?b=2&a=1", "application/json", `{"amount": 5}`},
	}
	fiberRoutes = adapterRoutes{
		lock:       httpCall{"/lock/KEY", "application/json", `{"amount": 5}`},
		replay:     httpCall{"/replay?b=2&a=1", "application/json", `{"amount": 5}`},
		urlCommand: "fiber-url",
	}
	connectRoutes = adapterRoutes{
		lock:   httpCall{"/shop.Shop/Lock", "application/json", `"KEY"`},
		replay: httpCall{"/shop.Shop/Replay", "application/json", `"KEY"`},
	}
)

func (r adapterRoutes) url(t *testing.T, p *peer) string {
	t.Helper()

	if r.urlCommand == "" {
		return p.url
	}
	return p.want(t, "ok", r.urlCommand, request{}).Value
}

// test checks that b's adapter respects a's lock, and replays the response that a's has stored.
func (r adapterRoutes) test(t *testing.T, _ deployment, a, b *peer, key string) {
	wantResponse := func(what string, got httpResult, by *peer) {
		t.Helper()
		if got.status != http.StatusOK || strings.TrimSpace(got.body) != strconv.Quote(by.name) {
			t.Errorf("%s: got %d %q, want 200 from %s", what, got.status, got.body, by.name)
		}
	}

	lease := a.acquire(t, "order:"+key, "exclusive")
	if got := r.lock.send(t, r.url(t, b), key); got.status != http.StatusConflict {
		t.Errorf("locked key: got %d %q, want 409", got.status, got.body)
	}
	a.release(t, lease)
	wantResponse("free key", r.lock.send(t, r.url(t, b), key), b)

	wantResponse("first request", r.replay.send(t, r.url(t, a), key+"-replay"), a)
	wantResponse("retry", r.replay.retry(t, r.url(t, b), key+"-replay"), a)
}

func testJobRunsOnce(t *testing.T, _ deployment, a, b *peer, key string) {
	a.want(t, "ok", "job", request{Key: key})
	b.want(t, "completed", "job", request{Key: key})
}
