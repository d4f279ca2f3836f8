package docs

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// lockFunctions return a lease and an error. They are recognized by name alone.
var lockFunctions = []string{"Acquire", "AcquireAll", "Resume"}

// A nil lease does not panic, so the copy of an Example that ignores the error works without the
// lock. errcheck is not enough, because it accepts an error that is assigned and then not checked.
func TestExamples_CheckLockErrors(t *testing.T) {
	t.Parallel()
	fset, files := token.NewFileSet(), 0
	err := filepath.WalkDir(root, func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if name := entry.Name(); entry.IsDir() && (strings.HasPrefix(name, ".") || name == "testdata") && file != root {
			return filepath.SkipDir
		}
		if !strings.HasSuffix(file, "_test.go") {
			return nil
		}
		parsed, err := parser.ParseFile(fset, file, nil, parser.ParseComments)
		if err != nil || len(doc.Examples(parsed)) == 0 {
			return err
		}

		files++
		for _, call := range uncheckedLockCalls(parsed) {
			t.Errorf("%s: check the error of %s before going on", fset.Position(call.Pos()), calledName(call))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if files < len(publicPackages) {
		t.Errorf("found %d files with Examples, want at least %d", files, len(publicPackages))
	}
}

func TestUncheckedLockCalls(t *testing.T) {
	t.Parallel()
	for body, want := range map[string]int{
		"CALL":                                            1,
		"go CALL":                                         1,
		"_, _ = CALL":                                     1,
		"lease, _ := CALL":                                1,
		"var lease, _ = CALL":                             1,
		"go func() { _, _ = CALL }()":                     1,
		"if l, _ := CALL; err != nil {}":                  1,
		"_, err = CALL":                                   1,
		"_, err = CALL; _ = err":                          1,
		"_, err = CALL; err = work()":                     1,
		"l, err := CALL; print(err)":                      1,
		"l, err := CALL; if l != nil {}":                  1,
		"l, err := CALL; work(); if err != nil {}":        1,
		"l, err := CALL; if err := work(); err != nil {}": 1,

		"return CALL":                                          0,
		"l, err := CALL; return l, err":                        0,
		"l, err := CALL; if err != nil {}":                     0,
		"l, err := CALL; switch { case err != nil: }":          0,
		"if l, err := CALL; err == nil {}":                     0,
		"switch { default: l, err := CALL; if err != nil {} }": 0,
		"_, err := CALL; var busy *T; print(As(err, &busy))":   0,
		"if retry { l, err = CALL }; if err != nil {}":         0,
	} {
		for _, call := range []string{"locks.Acquire(ctx, key)", "core.AcquireAll(ctx, locks, keys)", "locks.Resume(ctx, token)"} {
			body := strings.ReplaceAll(body, "CALL", call)
			parsed, err := parser.ParseFile(token.NewFileSet(), "", "package p; func Example() {"+body+"}", 0)
			if err != nil {
				t.Fatal(err)
			}
			if got := len(uncheckedLockCalls(parsed)); got != want {
				t.Errorf("%s: got %d unchecked calls, want %d", body, got, want)
			}
		}
	}
}

// uncheckedLockCalls returns the calls of lockFunctions, outside the file's tests, whose error is
// neither returned nor checked by the next statement.
func uncheckedLockCalls(file *ast.File) (unchecked []*ast.CallExpr) {
	ast.PreorderStack(file, nil, func(node ast.Node, parents []ast.Node) bool {
		switch node := node.(type) {
		case *ast.FuncDecl:
			return !strings.HasPrefix(node.Name.Name, "Test")
		case *ast.CallExpr:
			if slices.Contains(lockFunctions, calledName(node)) && !isChecked(parents) {
				unchecked = append(unchecked, node)
			}
		}
		return true
	})
	return unchecked
}

func calledName(call *ast.CallExpr) string {
	if selector, ok := call.Fun.(*ast.SelectorExpr); ok {
		return selector.Sel.Name
	}
	return identName(call.Fun)
}

// identName returns "" if node is not an identifier.
func identName(node ast.Node) string {
	if ident, ok := node.(*ast.Ident); ok {
		return ident.Name
	}
	return ""
}

// isChecked reports whether the error of the call with these parents, outermost first, is checked.
func isChecked(parents []ast.Node) bool {
	parent := parents[len(parents)-1]
	if _, ok := parent.(*ast.ReturnStmt); ok {
		return true
	}
	assign, ok := parent.(*ast.AssignStmt)
	if !ok || len(assign.Lhs) != 2 || identName(assign.Lhs[1]) == "_" {
		return false
	}
	keepsLease, err := identName(assign.Lhs[0]) != "_", identName(assign.Lhs[1])

	switch next := nextStep(parents).(type) {
	case *ast.IfStmt:
		return next.Init == nil && mentions(next.Cond, err)
	case *ast.SwitchStmt, *ast.ReturnStmt, ast.Expr:
		return mentions(next, err)
	case *ast.ExprStmt:
		// Printing the error shows a refusal, but would not stop the work under a nil lease.
		return !keepsLease && mentions(next, err)
	}
	return false
}

// nextStep returns the statement or condition that follows the last node of path, or nil at the end
// of a function or loop. It skips declarations, such as that of a target for errors.As.
func nextStep(path []ast.Node) ast.Node {
	for i := len(path) - 1; i > 0; i-- {
		var list []ast.Stmt
		switch parent := path[i-1].(type) {
		case *ast.IfStmt:
			if parent.Init == path[i] {
				return parent.Cond
			}
		case *ast.BlockStmt:
			list = parent.List
		case *ast.CaseClause:
			list = parent.Body
		case *ast.CommClause:
			list = parent.Body
		default:
			return nil
		}
		for _, stmt := range list {
			if _, isDecl := stmt.(*ast.DeclStmt); !isDecl && stmt.Pos() >= path[i].End() {
				return stmt
			}
		}
	}
	return nil
}

func mentions(node ast.Node, name string) bool {
	for n := range ast.Preorder(node) {
		if identName(n) == name {
			return true
		}
	}
	return false
}
