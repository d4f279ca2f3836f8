package compat

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
)

// A user has a service of its own and an empty module cache, so that no version made by a test
// reaches the cache of the machine. It has no network: third-party modules come from that cache.
type user struct {
	service string
	env     []string
	proxies string
}

func newUser(t *testing.T, env ...string) *user {
	t.Helper()

	service := newModule(t, publicPackages(t, repository(t))...)
	downloadDependencies(t, service)

	return &user{
		service: service,
		proxies: "file://" + run(t, service, nil, "go", "env", "GOMODCACHE") + "/cache/download",
		env: append([]string{
			"GOWORK=off",
			"GOMODCACHE=" + t.TempDir(),
			"GOBIN=" + t.TempDir(),
			"GOFLAGS=-modcacherw", // so that the directory can be removed
			"GOSUMDB=off",
			"GONOPROXY=none",
			"GIT_ALLOW_PROTOCOL=file",
		}, env...),
	}
}

// downloadDependencies puts into the machine's cache what a user needs to get latchkit into service
// and to install lockctl. That is more than a build needs, because go get follows the imports of all
// platforms and build tags.
func downloadDependencies(t *testing.T, service string) {
	t.Helper()

	goMod := readFile(t, filepath.Join(service, "go.mod"))
	for _, m := range publishedModules(t) {
		goMod += fmt.Sprintf("require %[1]s v0.0.0\nreplace %[1]s => %[2]q\n", m.path, filepath.Join(repository(t), m.dir))
	}
	source := "package service\n"
	for _, importPath := range publicPackages(t, repository(t)) {
		source += fmt.Sprintf("import _ %q\n", importPath)
	}

	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, "go.mod"), goMod)
	writeFile(t, filepath.Join(dir, "service.go"), source)
	run(t, dir, outsideWorkspace, "go", "get", ".")
	run(t, repository(t), outsideWorkspace, "go", "list", "-deps", lockctl)
}

// addProxy makes dir the first place where the user looks for modules.
func (u *user) addProxy(dir string) { u.proxies = "file://" + dir + "," + u.proxies }

func (u *user) runGo(t *testing.T, args ...string) string {
	t.Helper()

	return run(t, u.service, append([]string{"GOPROXY=" + u.proxies}, u.env...), "go", args...)
}

// get adds packages to the service.
func (u *user) get(t *testing.T, packages []string) {
	t.Helper()

	batchSize := len(packages)
	if *fullInstall {
		batchSize = 1
	}
	for batch := range slices.Chunk(packages, batchSize) {
		u.runGo(t, append([]string{"get"}, batch...)...)
	}
}

// install installs commands.
func (u *user) install(t *testing.T, commands []string) {
	t.Helper()

	for _, command := range commands {
		// In this module cache go-redis would be compiled again. With -n, go install still downloads
		// and checks everything.
		u.runGo(t, "install", "-n="+strconv.FormatBool(!*fullInstall), command)
	}
}

// A downloadedModule is part of the output of go mod download.
type downloadedModule struct{ Version, Dir, Sum string }

// download returns a module in the user's cache: by default in the version that the service uses.
func (u *user) download(t *testing.T, moduleQuery string) (m downloadedModule) {
	t.Helper()

	if err := json.Unmarshal([]byte(u.runGo(t, "mod", "download", "-json", moduleQuery)), &m); err != nil {
		t.Fatal(err)
	}
	return m
}

// buildableCopy returns a copy of the service that takes latchkit from the user's module cache and
// everything else from the machine's, where it is compiled already.
func (u *user) buildableCopy(t *testing.T, modules []publishedModule) string {
	t.Helper()

	dir := t.TempDir()
	goMod := readFile(t, filepath.Join(u.service, "go.mod"))
	for _, m := range modules {
		goMod += "replace " + m.path + " => " + u.download(t, m.path).Dir + "\n"
	}
	writeFile(t, filepath.Join(dir, "go.mod"), goMod)
	writeFile(t, filepath.Join(dir, "go.sum"), readFile(t, filepath.Join(u.service, "go.sum")))
	return dir
}
