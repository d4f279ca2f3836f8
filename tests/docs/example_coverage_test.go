package docs

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var publicPackages = []string{
	"core", "core/locktest", "ginlock", "echolock", "echo5lock", "httplock", "grpclock", "otellock", "fallback", "sqllock", "pglock",
	"contrib/fiberlock", "contrib/connectlock",
}

// ginMirrors have the functions of ginlock under the same names. They need a package example, and
// others only for what is specific to their framework.
var ginMirrors = []string{"echolock", "echo5lock", "contrib/fiberlock"}

// A reader can copy an example from pkg.go.dev only if it imports nothing internal.
func TestExamples_ImportNothingInternal(t *testing.T) {
	t.Parallel()
	for _, pkg := range publicPackages {
		files, err := filepath.Glob(filepath.Join(root, pkg, "*_test.go"))
		if err != nil || len(files) == 0 {
			t.Fatalf("found no test files in %s: %v", pkg, err)
		}
		for _, file := range files {
			parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments)
			if err != nil {
				t.Fatal(err)
			}
			hasExamples := len(doc.Examples(parsed)) > 0
			for _, spec := range parsed.Imports {
				if hasExamples && strings.Contains(spec.Path.Value, "/internal/") {
					t.Errorf("%s has examples and imports %s", file, spec.Path.Value)
				}
			}
		}
	}
}

// Methods are not checked: they appear in the examples of their constructors.
func TestExamples_CoverEveryFunction(t *testing.T) {
	t.Parallel()
	for _, pkg := range publicPackages {
		functions, examples := declaredIn(t, filepath.Join(root, pkg))
		if slices.Contains(ginMirrors, pkg) {
			if !examples[""] {
				t.Errorf("%s has no package Example", pkg)
			}
			continue
		}
		for _, name := range functions {
			if !examples[name] {
				t.Errorf("%s.%s has no Example", pkg, name)
			}
		}
	}
}

// declaredIn returns the exported functions of a directory, and the names that have an Example.
func declaredIn(t *testing.T, dir string) (functions []string, examples map[string]bool) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil || len(files) == 0 {
		t.Fatalf("found no Go files in %s: %v", dir, err)
	}
	examples = map[string]bool{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range parsed.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if !ok || f.Recv != nil {
				continue
			}
			name := f.Name.Name
			switch shown, isExample := strings.CutPrefix(name, "Example"); {
			case !strings.HasSuffix(file, "_test.go") && f.Name.IsExported():
				functions = append(functions, name)
			case isExample:
				shown, _, _ = strings.Cut(shown, "_")
				examples[shown] = true
			}
		}
	}
	return functions, examples
}
