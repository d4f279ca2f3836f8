package docs

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// programPrelude is added to each program: the address of its Redis, and a way to exit.
const programPrelude = `package main

import "os"

var docRedis = os.Getenv("DOC_REDIS")

func exit() { os.Exit(0) }
`

var programRewrites = strings.NewReplacer(`"`+docRedis+`"`, "docRedis")

// replaceOnce replaces old in the text of a program, and fails the test unless it occurs exactly once.
func replaceOnce(t *testing.T, text, old, replacement string) string {
	t.Helper()
	if strings.Count(text, old) != 1 {
		t.Fatalf("the program does not contain %q exactly once:\n%s", old, text)
	}
	return strings.Replace(text, old, replacement, 1)
}

// buildProgram builds a block that is a program.
func buildProgram(t *testing.T, b block) string {
	t.Helper()
	name := fmt.Sprintf("doc-%s-%d", strings.NewReplacer("/", "-", ".", "-").Replace(b.page), b.line)
	return build(t, name, map[string]string{"main.go": programRewrites.Replace(b.text), "prelude.go": programPrelude})
}

// build compiles files and returns the executable.
func build(t *testing.T, name string, files map[string]string) string {
	t.Helper()
	return buildPackage(t, "./tests/docs/"+name, "-overlay", writeOverlay(t, name, files))
}

// buildVariants builds several programs, each given as its files, into one executable, because linking
// takes longer than anything else here. The first argument of the executable names the program to run.
func buildVariants(t *testing.T, name string, variants map[string]map[string]string) string {
	t.Helper()
	toLibrary := strings.NewReplacer("package main", "package variant", "func main()", "func Main()")
	files := map[string]string{}
	var imports, mains string
	for _, variant := range slices.Sorted(maps.Keys(variants)) {
		for file, text := range variants[variant] {
			files[variant+"/"+file] = toLibrary.Replace(text)
		}
		imports += fmt.Sprintf("import %s %q\n", variant, module+"/tests/docs/"+name+"/"+variant)
		mains += fmt.Sprintf("%q: %s.Main, ", variant, variant)
	}
	files["main.go"] = "package main\nimport \"os\"\n" + imports + "func main() { map[string]func(){" + mains + "}[os.Args[1]]() }\n"
	return build(t, name, files)
}

// writeOverlay returns an overlay file that places files in a folder below this package, so that they
// use this module's requirements without being written there.
func writeOverlay(t *testing.T, folder string, files map[string]string) string {
	t.Helper()
	base, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	dir, overlay := t.TempDir(), map[string]string{}
	write := func(file, text string) string {
		real := filepath.Join(dir, strings.ReplaceAll(file, "/", "-"))
		if err := os.WriteFile(real, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return real
	}
	for file, text := range files {
		overlay[filepath.Join(base, "tests", "docs", folder, file)] = write(file, text)
	}
	list, err := json.Marshal(map[string]any{"Replace": overlay})
	if err != nil {
		t.Fatal(err)
	}
	return write("overlay.json", string(list))
}

// executables maps a package to its *executable, so that parallel tests link it only once.
var executables sync.Map

type executable struct {
	mu   sync.Mutex
	path string // empty until it is built
}

// buildPackage returns the path of a package's executable in the build cache.
func buildPackage(t *testing.T, pkg string, flags ...string) string {
	t.Helper()
	entry, _ := executables.LoadOrStore(pkg, new(executable))
	exe := entry.(*executable)
	exe.mu.Lock()
	defer exe.mu.Unlock()
	if exe.path != "" {
		return exe.path
	}

	// The first go run reports a temporary path that it deletes, and the second the cached one.
	args := append(append([]string{"run", "-exec", "echo"}, flags...), pkg)
	for range 2 {
		var stderr bytes.Buffer
		cmd := exec.CommandContext(t.Context(), "go", args...)
		cmd.Dir, cmd.Stderr = root, &stderr
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("running go %v: %v\n%s", args, err, &stderr)
		}

		path := strings.TrimSpace(string(out))
		if _, err := os.Stat(path); err == nil {
			exe.path = path
			return path
		}
	}
	t.Fatalf("go run did not cache the executable of %s", pkg)
	return ""
}
