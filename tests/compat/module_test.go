package compat

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// outsideWorkspace is the environment for the go command in a module that a test has made.
var outsideWorkspace = []string{"GOWORK=off"}

// newModule makes a module in a temporary directory. It requires the third-party modules that the
// given packages depend on, in the versions of the workspace, so that they need not be compiled again.
func newModule(t *testing.T, packages ...string) string {
	t.Helper()

	const format = "{{with .Module}}{{if not .Main}}require {{.Path}} {{.Version}}{{end}}{{end}}"
	listed := run(t, repository(t), nil, "go", append([]string{"list", "-deps", "-f", format}, packages...)...)
	requirements := slices.Compact(slices.Sorted(strings.SplitSeq(listed, "\n")))

	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, "go.mod"), "module service\n\ngo 1.25.0\n\n"+strings.Join(requirements, "\n")+"\n")
	return dir
}

func readFile(t *testing.T, name string) string {
	t.Helper()

	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func writeFile(t *testing.T, name, text string) {
	t.Helper()

	if err := os.MkdirAll(filepath.Dir(name), 0o750); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
