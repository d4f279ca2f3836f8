package compat

import (
	"errors"
	"fmt"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
)

// unpublishedDirs are the top-level directories that users do not import.
var unpublishedDirs = []string{"bench", "examples", "tests"}

// A sourceTree type-checks the packages of one version of the repository. It reads only their
// declarations, so an earlier release costs no compilation.
type sourceTree struct {
	dir          string
	fset         *token.FileSet
	dependencies types.Importer
	packages     map[string]*types.Package
}

// loadTrees returns a sourceTree for each directory. They share the types of other modules, in the
// versions of today's workspace.
func loadTrees(t *testing.T, oldDir, newDir string) (oldTree, newTree *sourceTree) {
	t.Helper()

	exports, err := exportFiles()
	if err != nil {
		t.Fatal(err)
	}
	fset := token.NewFileSet()
	dependencies := importer.ForCompiler(fset, "gc", func(importPath string) (io.ReadCloser, error) {
		file, found := exports[importPath]
		if !found {
			// Only an earlier release imports this package.
			var err error
			if file, err = tryRun(".", nil, "go", "list", "-export", "-f", "{{.Export}}", importPath); err != nil {
				return nil, err
			}
		}
		return os.Open(file)
	})

	return &sourceTree{oldDir, fset, dependencies, map[string]*types.Package{}},
		&sourceTree{newDir, fset, dependencies, map[string]*types.Package{}}
}

// exportFiles maps the import paths of the library's dependencies to their compiled export data.
var exportFiles = sync.OnceValues(func() (map[string]string, error) {
	args := []string{"list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}"}
	for _, name := range []string{"contrib/...", "core/locktest", "echo5lock", "echolock", "fallback", "ginlock", "grpclock", "httplock", "otellock", "pglock", "sqllock"} {
		args = append(args, path.Join(rootModule, name))
	}
	out, err := tryRun(".", nil, "go", args...)
	if err != nil {
		return nil, err
	}

	files := map[string]string{}
	for line := range strings.SplitSeq(out, "\n") {
		importPath, file, _ := strings.Cut(line, " ")
		files[importPath] = file
	}
	return files, nil
})

// Import implements [types.Importer].
func (s *sourceTree) Import(importPath string) (*types.Package, error) {
	relative, isOurs := strings.CutPrefix(importPath, rootModule+"/")
	if !isOurs {
		return s.dependencies.Import(importPath)
	}
	if pkg, found := s.packages[importPath]; found {
		return pkg, nil
	}

	files, err := parsePackage(s.fset, filepath.Join(s.dir, relative))
	if err != nil {
		return nil, err
	}
	config := types.Config{Importer: s, IgnoreFuncBodies: true}
	pkg, err := config.Check(importPath, s.fset, files, nil)
	if err != nil {
		return nil, fmt.Errorf("type-checking %s in %s: %w", relative, s.dir, err)
	}

	s.packages[importPath] = pkg
	return pkg, nil
}

// parsePackage parses the files of the package in dir, without its tests.
func parsePackage(fset *token.FileSet, dir string) ([]*ast.File, error) {
	pkg, err := build.ImportDir(dir, 0)
	if err != nil {
		return nil, err
	}

	var files []*ast.File
	for _, name := range pkg.GoFiles {
		file, err := parser.ParseFile(fset, filepath.Join(dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	return files, nil
}

// publicPackages returns the import paths of the packages under root that users can import.
func publicPackages(t *testing.T, root string) []string {
	t.Helper()

	var importPaths []string
	walkPublished(t, root, func(relative string) {
		if isInternal(relative) {
			return
		}

		pkg, err := build.ImportDir(filepath.Join(root, relative), 0)
		if noGoFiles := new(build.NoGoError); errors.As(err, &noGoFiles) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		if !pkg.IsCommand() && len(pkg.GoFiles) > 0 {
			importPaths = append(importPaths, path.Join(rootModule, relative))
		}
	})
	return importPaths
}

// walkPublished calls visit with the relative path of every directory of a published module.
func walkPublished(t *testing.T, root string, visit func(relative string)) {
	t.Helper()

	err := fs.WalkDir(os.DirFS(root), ".", func(relative string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return err
		}

		ignoredByGo := relative != "." && strings.ContainsAny(entry.Name()[:1], "._") || entry.Name() == "testdata"
		if ignoredByGo || slices.Contains(unpublishedDirs, relative) {
			return fs.SkipDir
		}
		visit(relative)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func isInternal(importPath string) bool {
	return slices.Contains(strings.Split(importPath, "/"), "internal")
}
