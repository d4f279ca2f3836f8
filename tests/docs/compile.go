package docs

import (
	"bufio"
	"errors"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
)

// compile type-checks each program and returns all errors. Imports come from the build cache and no
// code is generated, so a hundred programs take less time than linking one.
func compile(programs []string) ([]error, error) {
	fset := token.NewFileSet()
	var files []*ast.File
	var problems []error
	for _, text := range programs {
		file, err := parser.ParseFile(fset, "block.go", text, parser.SkipObjectResolution)
		if err != nil {
			problems = append(problems, err)
			continue
		}
		files = append(files, file)
	}
	exports, err := exportFiles(importPaths(files))
	if err != nil {
		return nil, err
	}
	config := types.Config{
		Importer: importer.ForCompiler(fset, "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) }),
		Error:    func(err error) { problems = append(problems, err) },
	}
	for _, file := range files {
		_, _ = config.Check(file.Name.Name, fset, []*ast.File{file}, nil) // errors go to config.Error
	}
	return problems, nil
}

func importPaths(files []*ast.File) []string {
	var paths []string
	for _, file := range files {
		for _, spec := range file.Imports {
			if path, err := strconv.Unquote(spec.Path.Value); err == nil {
				paths = append(paths, path)
			}
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// exportFiles returns the export data file of each package in paths and of its dependencies.
func exportFiles(paths []string) (map[string]string, error) {
	cmd := exec.Command("go", append([]string{"list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}"}, paths...)...)
	cmd.Dir = root
	out, err := cmd.Output()
	if failure := (*exec.ExitError)(nil); errors.As(err, &failure) {
		return nil, fmt.Errorf("%w: %s", err, failure.Stderr)
	}
	files := make(map[string]string)
	for lines := bufio.NewScanner(strings.NewReader(string(out))); lines.Scan(); {
		path, file, _ := strings.Cut(lines.Text(), " ")
		files[path] = file
	}
	return files, err
}
