package docs

import (
	"fmt"
	"go/ast"
	"go/doc/comment"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// blockDirective is a line of a test that stands for a block of the documentation:
//
//	//docs:block README.md ginlock.Idempotency(
//
// It names a page, or a Go file with a package comment, and text that occurs in exactly one of its Go
// blocks. The block sees the test's variables, and the test sees those that the block declares.
//
// With //docs:part, it stands for only the [block.part] that begins with that text.
var blockDirective = regexp.MustCompile(`^\s*//docs:(block|part) (\S+) (.+)$`)

// splice replaces each directive in a Go file with its block, and adds the imports that the blocks need.
// It returns the new text and the blocks. A block that is a whole file is left to the caller.
func splice(file, text string) (string, []block, error) {
	var spliced []block
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		directive := blockDirective.FindStringSubmatch(line)
		if directive == nil {
			continue
		}
		b, err := findBlock(directive[2], directive[3])
		if err != nil {
			return "", nil, fmt.Errorf("%s:%d: %w", file, i+1, err)
		}
		if directive[1] == "part" {
			b = b.part(directive[3])
		}
		if !b.isFile() {
			lines[i] = b.lineDirective() + b.text + useVariables(b.text) + fmt.Sprintf("//line %s:%d", file, i+2)
		}
		spliced = append(spliced, b)
	}

	text, err := addImports(file, strings.Join(lines, "\n"), spliced)
	return text, spliced, err
}

func (b block) isFile() bool { return strings.HasPrefix(b.text, "package ") }

// part returns the declaration, or the paragraph of statements, whose first line contains text. It ends
// at a blank line, unless the line after that is indented more deeply than the first.
func (b block) part(text string) block {
	lines := strings.SplitAfter(b.text, "\n")
	depth := func(i int) int { return len(lines[i]) - len(strings.TrimLeft(lines[i], "\t")) }

	first := slices.IndexFunc(lines, func(line string) bool { return strings.Contains(line, text) })
	end := first + 1
	for end < len(lines)-1 && (lines[end] != "\n" || depth(end+1) > depth(first)) {
		end++
	}

	b.line, b.text = b.line+first, strings.Join(lines[first:end], "")
	return b
}

// findBlock returns the only Go block of a file that contains text.
func findBlock(file, text string) (block, error) {
	blocks, err := readBlocks(file)
	if err != nil {
		return block{}, err
	}
	var found []block
	for _, b := range blocks {
		if b.lang == "go" && strings.Contains(b.text, text) {
			found = append(found, b)
		}
	}
	if len(found) != 1 {
		return block{}, fmt.Errorf("%d Go blocks of %s contain %q, want 1", len(found), file, text)
	}
	return found[0], nil
}

// readBlocks returns the blocks of a page, or of the package comment in a Go file.
func readBlocks(file string) ([]block, error) {
	text, err := os.ReadFile(filepath.Join(root, file))
	if err != nil {
		return nil, err
	}
	if path.Ext(file) != ".go" {
		return readPage(file, string(text)).blocks, nil
	}

	parsed, err := parser.ParseFile(token.NewFileSet(), file, text, parser.PackageClauseOnly|parser.ParseComments)
	if err != nil {
		return nil, err
	}
	var blocks []block
	offset := 0
	for _, part := range new(comment.Parser).Parse(parsed.Doc.Text()).Content {
		if code, ok := part.(*comment.Code); ok {
			firstLine, _, _ := strings.Cut(code.Text, "\n")
			offset += strings.Index(string(text[offset:]), "\t"+firstLine+"\n") + 1
			line := 1 + strings.Count(string(text[:offset]), "\n")
			blocks = append(blocks, block{page: file, line: line, lang: "go", text: code.Text})
		}
	}
	return blocks, nil
}

// useVariables returns statements that use each variable that a block of statements declares.
func useVariables(text string) string {
	file, err := parser.ParseFile(token.NewFileSet(), "", "package p\nfunc _() {\n"+text+"}", 0)
	if err != nil || isValidGo("package p\n"+text) {
		return ""
	}
	body := file.Decls[0].(*ast.FuncDecl).Body
	if _, returns := body.List[len(body.List)-1].(*ast.ReturnStmt); returns {
		return ""
	}

	var uses strings.Builder
	for _, name := range declaredVariables(body) {
		uses.WriteString("_ = " + name + "\n")
	}
	return uses.String()
}

var (
	lineComment   = regexp.MustCompile(`(?m)(^|\s)// .*`)
	versionSuffix = regexp.MustCompile(`/v\d+$`)
)

// addImports imports the packages that blocks use, unless the file imports a package of that name.
func addImports(file, text string, blocks []block) (string, error) {
	parsed, err := parser.ParseFile(token.NewFileSet(), file, text, parser.ImportsOnly)
	if err != nil {
		return "", err
	}
	imported := map[string]bool{}
	for _, spec := range parsed.Imports {
		importPath, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			return "", err
		}
		name := strings.TrimPrefix(path.Base(versionSuffix.ReplaceAllString(importPath, "")), "go-")
		if spec.Name != nil {
			name = spec.Name.Name
		}
		imported[name] = true
	}

	// The imports go on the line of the package clause, so that line numbers stay the same.
	var added strings.Builder
	for _, b := range blocks {
		code := lineComment.ReplaceAllString(b.text, "")
		for name, importPath := range importsOf(code) {
			if !b.isFile() && !imported[name] && usesPackage(code, name) {
				imported[name] = true
				fmt.Fprintf(&added, "; import %s %q", name, importPath)
			}
		}
	}
	end := parsed.Name.End() - parsed.FileStart
	return text[:end] + added.String() + text[end:], nil
}
