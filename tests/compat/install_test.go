package compat

import (
	"flag"
	"net/http"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/mod/modfile"

	"github.com/latchkit/latchkit/internal/testutil/redistest"
)

var fullInstall = flag.Bool("install.full", false, "run each documented command by itself, and let go install compile")

const (
	lockctl = rootModule + "/cmd/lockctl"

	// unoptimized shortens the compilation of the downloaded copies, which no build cache has.
	unoptimized = "-gcflags=" + rootModule + "/...=-N -l -dwarf=false"
)

// TestInstall installs the working tree as a user would, with the commands of the documentation.
// A local repository stands in for GitHub, and a directory of module zips for a module proxy.
func TestInstall(t *testing.T) {
	t.Parallel()
	requireCommit(t, firstWith(redisFormat2))

	origin := publish(t)
	modules := publishedModules(t)
	fromGit := newUser(t, origin.gitEnv()...)
	fromGit.get(t, documentedArguments(t, "get"))
	fromGit.install(t, documentedArguments(t, "install"))

	// After a release, @latest is a tag. The rest of the test is about the working tree.
	fromGit.get(t, withQuery(publicPackages(t, repository(t)), "main"))

	t.Run("Zip", func(t *testing.T) {
		fromZip := newUser(t)
		fromZip.addProxy(origin.writeProxy(t, fromGit, modules))
		fromZip.install(t, []string{lockctl + "@latest"})

		// Equal checksums mean equal files, so the builds below stand for both sources.
		for _, m := range modules {
			if zipSum, gitSum := fromZip.download(t, m.path+"@latest").Sum, fromGit.download(t, m.path).Sum; zipSum != gitSum {
				t.Errorf("%s: the zip has checksum %s, the git checkout %s", m.path, zipSum, gitSum)
			}
		}
	})

	t.Run("NewestRoot", func(t *testing.T) {
		service := fromGit.buildableCopy(t, modules)
		writeFile(t, filepath.Join(service, "main.go"), readFile(t, "testdata/service/main.go"))

		run(t, service, outsideWorkspace, "go", append([]string{"build", unoptimized}, publicPackages(t, repository(t))...)...)
		run(t, service, outsideWorkspace, "go", "build", unoptimized, "-ldflags=-s", "-o", "bin/", ".", lockctl)
		checkService(t, filepath.Join(service, "bin"))
	})

	t.Run("RequiredRoot", func(t *testing.T) {
		// A user who gets one nested module also gets the root at the version that it requires.
		for _, m := range modules[1:] {
			required := m.requiredRoot(t)
			root := fromGit.download(t, rootModule+"@"+required)
			service := fromGit.buildableCopy(t, modules)
			run(t, service, outsideWorkspace, "go", "mod", "edit", "-replace="+rootModule+"="+root.Dir)

			// go mod tidy in the user's module also resolves the imports of the nested module's tests.
			_, err := tryRun(service, outsideWorkspace, "go", "list", "-mod=mod", "-test", "-deps", m.path+"/...")
			if err == nil {
				_, err = tryRun(service, outsideWorkspace, "go", "build", unoptimized, m.path+"/...")
			}
			if err != nil {
				t.Errorf("%s does not build with the root at %s; run internal/tools/require-root.sh\n%v", m.dir, required, err)
			}
		}
	})
}

// checkService runs the gin service and lockctl in binDir on a new Redis.
func checkService(t *testing.T, binDir string) {
	t.Helper()

	redisAddr := redistest.Start(t).Addr()
	first := startProgram(t, filepath.Join(binDir, "service"), redisAddr)
	second := startProgram(t, filepath.Join(binDir, "service"), redisAddr)

	pay := httpCall{"/orders/42/pay", "text/plain", ""}
	paid, retried := pay.send(t, first, "submission-7"), pay.retry(t, second, "submission-7")
	if paid.status != http.StatusCreated || retried.status != paid.status || retried.body != paid.body {
		t.Errorf("got %d %q, then %d %q from another instance; want one 201 twice", paid.status, paid.body, retried.status, retried.body)
	}

	listed := run(t, binDir, []string{"GORACE=atexit_sleep_ms=0"}, filepath.Join(binDir, "lockctl"), "-redis", redisAddr, "ls")
	if !strings.Contains(listed, "submission-7") {
		t.Errorf("lockctl does not list the key:\n%s", listed)
	}
}

// A publishedModule is a module that users install.
type publishedModule struct{ path, dir string }

// publishedModules returns the root module, followed by the nested ones.
func publishedModules(t *testing.T) []publishedModule {
	t.Helper()

	var modules []publishedModule
	walkPublished(t, repository(t), func(relative string) {
		if exists(filepath.Join(repository(t), relative, "go.mod")) {
			modules = append(modules, publishedModule{path.Join(rootModule, relative), relative})
		}
	})
	if len(modules) < 2 {
		t.Fatalf("found no nested module: %v", modules)
	}
	return modules
}

func (m publishedModule) requiredRoot(t *testing.T) string {
	t.Helper()

	name := filepath.Join(repository(t), m.dir, "go.mod")
	file, err := modfile.Parse(name, []byte(readFile(t, name)), nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, requirement := range file.Require {
		if requirement.Mod.Path == rootModule {
			return requirement.Mod.Version
		}
	}
	t.Fatalf("%s does not require %s", name, rootModule)
	return ""
}

// documentedArguments returns the latchkit packages that the documentation passes to go get or go
// install. RELEASE.md and the changelog are left out, because they name other versions.
func documentedArguments(t *testing.T, verb string) []string {
	t.Helper()

	command := regexp.MustCompile(`\bgo ` + verb + `((?: ` + regexp.QuoteMeta(rootModule) + `[\w/.@-]*)+)`)
	var arguments []string
	for name := range strings.SplitSeq(run(t, repository(t), nil, "git", "ls-files", "*.md", ":!RELEASE.md", ":!CHANGELOG.md"), "\n") {
		for _, listed := range findNames(t, filepath.Join(repository(t), name), command) {
			arguments = append(arguments, strings.Fields(listed)...)
		}
	}
	if len(arguments) == 0 {
		t.Fatalf("the documentation has no go %s command", verb)
	}

	slices.Sort(arguments)
	return slices.Compact(arguments)
}

func withQuery(importPaths []string, query string) []string {
	var arguments []string
	for _, importPath := range importPaths {
		arguments = append(arguments, importPath+"@"+query)
	}
	return arguments
}
