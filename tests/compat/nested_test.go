package compat

import (
	"net/http"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// nestedDirs are the modules that peer/nested.go uses.
var nestedDirs = []string{"echo5lock", "contrib/connectlock", "contrib/fiberlock", "contrib/gocronlock"}

// TestNestedModules compiles the nested modules of every release against today's root, whose internal
// packages they import. A service that upgrades only the root module does that.
func TestNestedModules(t *testing.T) {
	t.Parallel()

	forEachRelease(t, nestedReleases, func(t *testing.T, releaseDir string) {
		dir, packages := newNestedPeerModule(t, repository(t), releaseDir)
		buildIn(t, dir, repository(t), packages...)

		// go mod tidy in a user's module also resolves the imports of the nested modules' tests.
		run(t, dir, outsideWorkspace, "go", append([]string{"list", "-mod=mod", "-test", "-deps"}, packages...)...)
	})
}

// TestSideBySide_NestedModules runs a process of a release beside two newer ones. "NewRoot" is a
// service that has upgraded only the root module.
func TestSideBySide_NestedModules(t *testing.T) {
	t.Parallel()

	allNewBinary := buildNestedPeer(t, repository(t), repository(t))
	forEachRelease(t, sideBySide(nestedReleases), func(t *testing.T, releaseDir string) {
		oldBinary, newRootBinary := buildNestedPeer(t, releaseDir, releaseDir), buildNestedPeer(t, repository(t), releaseDir)

		for name, newBinary := range map[string]string{"NewRoot": newRootBinary, "AllNew": allNewBinary} {
			t.Run(name, func(t *testing.T) {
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

// newNestedPeerModule makes a module of the peer with the root module of one checkout and the nested
// modules of another. It also returns the patterns for the packages of those nested modules.
func newNestedPeerModule(t *testing.T, libraryDir, modulesDir string) (dir string, packages []string) {
	t.Helper()

	dir = newPeerModule(t, libraryDir, "main.go", "nested.go")
	edit := []string{"mod", "edit"}
	for _, nested := range nestedDirs {
		module := path.Join(rootModule, nested)
		edit = append(edit, "-require="+module+"@v0.0.0", "-replace="+module+"="+filepath.Join(modulesDir, nested))
		packages = append(packages, module+"/...")
	}
	run(t, dir, outsideWorkspace, "go", edit...)
	return dir, packages
}

// buildNestedPeer returns the path of the binary of [newNestedPeerModule].
func buildNestedPeer(t *testing.T, libraryDir, modulesDir string) string {
	t.Helper()

	dir, _ := newNestedPeerModule(t, libraryDir, modulesDir)
	return buildPeerIn(t, dir, libraryDir)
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
