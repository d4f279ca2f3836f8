// Package upgrades checks that a service keeps the versions of its dependencies when it imports
// latchkit. It needs a module proxy, or a module cache that has those versions.
package upgrades

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const (
	rootModule = "github.com/latchkit/latchkit"
	repository = "../.."
)

// A service is a user's module before it imports latchkit.
type service struct {
	nested   string   // the directory of the nested module that it imports besides the root, if any
	packages []string // its imports, as module@version or module//package@version
}

// The versions are the oldest that latchkit supports, or those of December 2025.
var services = map[string]service{
	"oldest": {packages: []string{
		"github.com/gin-gonic/gin@v1.10.0",
		"github.com/labstack/echo/v4@v4.12.0",
		"github.com/redis/go-redis/v9@v9.17.2",
		"google.golang.org/grpc@v1.65.0",
		"google.golang.org/protobuf//proto@v1.34.1",
		"go.opentelemetry.io/otel@v1.28.0",
		"go.opentelemetry.io/otel/sdk//trace@v1.28.0",
	}},
	"everything": {packages: []string{
		"github.com/gin-gonic/gin@v1.11.0",
		"github.com/labstack/echo/v4@v4.14.0",
		"github.com/redis/go-redis/v9@v9.17.2",
		"google.golang.org/grpc@v1.77.0",
		"google.golang.org/protobuf//proto@v1.36.11",
		"go.opentelemetry.io/otel@v1.39.0",
		"go.opentelemetry.io/otel/sdk//trace@v1.39.0",
	}},
	"gin":  {packages: []string{"github.com/gin-gonic/gin@v1.10.0"}},
	"grpc": {packages: []string{"google.golang.org/grpc@v1.65.0"}},
	// With an older echo alone, gin and grpc raise its golang.org/x modules by one version.
	"echo": {packages: []string{"github.com/labstack/echo/v4@v4.13.3"}},
	"echo v5": {"echo5lock", []string{
		"github.com/labstack/echo/v5//middleware@v5.3.1",
		"github.com/redis/go-redis/v9@v9.17.2",
		"go.opentelemetry.io/otel@v1.28.0",
	}},
	"gocron": {"contrib/gocronlock", []string{
		"github.com/go-co-op/gocron/v2@v2.16.2",
		"github.com/redis/go-redis/v9@v9.17.2",
	}},
	"fiber": {"contrib/fiberlock", []string{
		"github.com/gofiber/fiber/v3@v3.5.0",
		"github.com/redis/go-redis/v9@v9.17.2",
	}},
	"connect": {"contrib/connectlock", []string{
		"connectrpc.com/connect@v1.16.2",
		"google.golang.org/protobuf//proto@v1.34.1",
		"github.com/redis/go-redis/v9@v9.17.2",
	}},
}

func TestNothingIsUpgraded(t *testing.T) {
	checkout, err := filepath.Abs(repository)
	if err != nil {
		t.Fatal(err)
	}

	for name, s := range services {
		t.Run(name, func(t *testing.T) {
			t.Parallel()

			dir := t.TempDir()
			imports := s.create(t, dir)
			before := requirements(t, dir)

			for _, ours := range slices.Compact([]string{"", s.nested}) {
				source := filepath.Join(checkout, ours)
				imports = append(imports, publicPackages(t, source)...)
				runGo(t, dir, "mod", "edit", "-replace="+path.Join(rootModule, ours)+"="+source)
			}
			tidyWith(t, dir, imports)
			after := requirements(t, dir)

			for module, version := range before {
				if after[module] != version {
					t.Errorf("%s is upgraded from %s to %s", module, version, after[module])
				}
			}
			if len(before) < 5 || after[path.Join(rootModule, s.nested)] == "" {
				t.Errorf("the requirements are incomplete: before %v, after %v", before, after)
			}
		})
	}
}

func TestEveryNestedModuleHasAService(t *testing.T) {
	covered := map[string]bool{"bench": true, "examples": true, "tests": true} // these are not published
	for _, s := range services {
		covered[s.nested] = true
	}

	for module := range strings.FieldsSeq(runGoWith(t, repository, nil, "list", "-m")) {
		if dir := strings.TrimPrefix(strings.TrimPrefix(module, rootModule), "/"); !covered[dir] {
			t.Errorf("no service imports %s", module)
		}
	}
}

// create writes the service into dir, and returns its imports.
func (s service) create(t *testing.T, dir string) (imports []string) {
	t.Helper()

	goMod := "module service\n\ngo 1.25.0\n"
	for _, entry := range s.packages {
		pkg, version, _ := strings.Cut(entry, "@")
		module, subdir, _ := strings.Cut(pkg, "//")
		goMod += "require " + module + " " + version + "\n"
		imports = append(imports, path.Join(module, subdir))
	}

	writeFile(t, filepath.Join(dir, "go.mod"), goMod)
	tidyWith(t, dir, imports)
	return imports
}

// tidyWith gives the module in dir a program with the imports, and runs go mod tidy.
func tidyWith(t *testing.T, dir string, imports []string) {
	t.Helper()

	program := "package main\n\n"
	for _, importPath := range imports {
		program += fmt.Sprintf("import _ %q\n", importPath)
	}
	writeFile(t, filepath.Join(dir, "main.go"), program+"\nfunc main() {}\n")
	runGo(t, dir, "mod", "tidy")
}

// publicPackages returns the packages of the module in dir that a service can import.
func publicPackages(t *testing.T, dir string) (importPaths []string) {
	t.Helper()

	for line := range strings.SplitSeq(runGo(t, dir, "list", "-f", "{{.Name}} {{.ImportPath}}", "./..."), "\n") {
		name, importPath, found := strings.Cut(line, " ")
		if found && name != "main" && !strings.Contains(importPath, "/internal/") {
			importPaths = append(importPaths, importPath)
		}
	}
	if len(importPaths) == 0 {
		t.Fatalf("%s has no packages", dir)
	}
	return importPaths
}

// requirements returns the versions in a go.mod by module path, and the Go version under "go".
func requirements(t *testing.T, dir string) map[string]string {
	t.Helper()

	var file struct {
		Go      string
		Require []struct{ Path, Version string }
	}
	if err := json.Unmarshal([]byte(runGo(t, dir, "mod", "edit", "-json")), &file); err != nil {
		t.Fatal(err)
	}

	versions := map[string]string{"go": file.Go}
	for _, r := range file.Require {
		versions[r.Path] = r.Version
	}
	return versions
}

func writeFile(t *testing.T, name, text string) {
	t.Helper()

	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// runGo runs the go command outside the workspace, and returns its output.
func runGo(t *testing.T, dir string, args ...string) string {
	t.Helper()

	return runGoWith(t, dir, []string{"GOWORK=off"}, args...)
}

func runGoWith(t *testing.T, dir string, env []string, args ...string) string {
	t.Helper()

	var stdout, stderr bytes.Buffer
	cmd := exec.Command("go", args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), env...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr

	if err := cmd.Run(); err != nil {
		t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, &stderr)
	}
	return stdout.String()
}
