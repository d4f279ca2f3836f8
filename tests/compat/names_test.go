package compat

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestAPI_NamesInOutput looks for the released names that apidiff cannot see, because they are not
// Go identifiers. Problem types and gRPC reasons are exported constants, whose values it compares.
func TestAPI_NamesInOutput(t *testing.T) {
	t.Parallel()

	forEachRelease(t, compatibleReleases, checkNamesInOutput)
}

func checkNamesInOutput(t *testing.T, oldDir string) {
	for _, c := range []struct{ what, files, pattern string }{
		{"flag of lockctl", "cmd/lockctl/*.go", `flags\.\w+\((?:&[\w.]+, )?"([a-z][\w-]*)"`},
		{"JSON field of lockctl", "cmd/lockctl/*.go", `json:"(\w+)`},
		{"JSON field of httplock", "httplock/*.go", `json:"(\w+)`},
		{"metric, span or attribute", "otellock/*.go", `"((?:latchkit|lock)\.[\w.]+)"`},
		{"alert or recording rule", "docs/observability/rules.yml", `(?:alert|record): (\S+)`},
	} {
		pattern := regexp.MustCompile(c.pattern)
		released := findNames(t, filepath.Join(oldDir, c.files), pattern)
		current := findNames(t, filepath.Join(repository(t), c.files), pattern)

		if len(released) == 0 {
			t.Errorf("found no %s in the release", c.what)
		}
		for _, name := range released {
			if !slices.Contains(current, name) {
				t.Errorf("the %s %q is gone", c.what, name)
			}
		}
	}
}

// findNames returns the first group of each match in the files, except in tests.
func findNames(t *testing.T, glob string, pattern *regexp.Regexp) []string {
	t.Helper()

	files, err := filepath.Glob(glob)
	if err != nil {
		t.Fatal(err)
	}

	var names []string
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		for _, match := range pattern.FindAllStringSubmatch(readFile(t, file), -1) {
			names = append(names, match[1])
		}
	}
	return names
}
