package docs

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/latchkit/latchkit/internal/testutil/leakcheck"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

func allPages(t *testing.T) []page {
	t.Helper()
	all, err := readPages(root)
	if err != nil || len(all) < 10 {
		t.Fatalf("%d pages, %v", len(all), err)
	}
	return all
}

func slugsByPage(t *testing.T) map[string]map[string]bool {
	t.Helper()
	slugs := map[string]map[string]bool{}
	for _, p := range allPages(t) {
		slugs[p.name] = p.slugs
	}
	return slugs
}

// Complete programs compile as they are, and fragments with the declarations of wrap.go.
func TestGoBlocks_Compile(t *testing.T) {
	t.Parallel()
	var programs []string
	for _, p := range allPages(t) {
		for _, b := range p.blocks {
			if b.lang != "go" {
				continue
			}
			text, err := program(b)
			if err != nil {
				t.Errorf("%s:%d: making a program of the block: %v", b.page, b.line, err)
				continue
			}
			programs = append(programs, text)
		}
	}
	if len(programs) < 30 {
		t.Fatalf("found %d blocks", len(programs))
	}
	problems, err := compile(programs)
	if err != nil {
		t.Fatal(err)
	}
	for _, err := range problems {
		t.Error(err)
	}
}

// Links within the repository lead to files, and anchors to headings.
func TestLinks_Resolve(t *testing.T) {
	t.Parallel()
	slugs := slugsByPage(t)
	n := 0
	for _, p := range allPages(t) {
		for _, l := range p.links {
			if l.external() {
				if strings.HasPrefix(l.target, "http://") {
					t.Errorf("%s:%d: %s is not https", p.name, l.line, l.target)
				}
				continue
			}
			n++
			file, anchor := l.resolve(p.name)
			if _, err := os.Stat(filepath.Join(root, file)); err != nil {
				t.Errorf("%s:%d: %s does not exist", p.name, l.line, l.target)
			} else if anchor != "" && !slugs[file][anchor] {
				t.Errorf("%s:%d: %s: no such heading", p.name, l.line, l.target)
			}
		}
	}
	if n < 20 {
		t.Errorf("found %d links", n)
	}
}

func TestImages_AreUsed(t *testing.T) {
	t.Parallel()
	linked := map[string]bool{}
	for _, p := range allPages(t) {
		for _, l := range p.links {
			file, _ := l.resolve(p.name)
			linked[file] = true
		}
	}

	images, err := os.ReadDir(filepath.Join(root, "docs", "images"))
	if err != nil {
		t.Fatal(err)
	}
	for _, image := range images {
		if file := "docs/images/" + image.Name(); !linked[file] {
			t.Errorf("no page shows %s", file)
		}
	}
}

// The tests, functions and methods that the page on the guarantees cites exist.
func TestSafetyPage_CitesExistingTests(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile(filepath.Join(root, "docs", "internals", "guarantees.md"))
	if err != nil {
		t.Fatal(err)
	}
	var code strings.Builder
	for _, folder := range []string{"core", "fallback", "ginlock", "sqllock", "tests/chaos", "tests/pglock", "tests/sqllock"} {
		err := filepath.WalkDir(filepath.Join(root, folder), func(file string, _ fs.DirEntry, err error) error {
			if err != nil || filepath.Ext(file) != ".go" {
				return err
			}
			text, err := os.ReadFile(file)
			code.Write(text)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	names := regexp.MustCompile("`([A-Z][a-z]+[A-Z][A-Za-z_]+)").FindAllStringSubmatch(string(page), -1)
	for _, name := range names {
		isFunction := strings.Contains(code.String(), "func "+name[1]+"(")
		isMethod := strings.Contains(code.String(), ") "+name[1]+"(")
		isSuiteCase := strings.Contains(code.String(), `{"`+name[1]+`"`)
		if !isFunction && !isMethod && !isSuiteCase {
			t.Errorf("there is no %s", name[1])
		}
	}
	if len(names) < 10 {
		t.Errorf("found %d names", len(names))
	}
}

// Each alert links to an existing runbook section.
func TestAlerts_LinkToRunbooks(t *testing.T) {
	t.Parallel()
	rules, err := os.ReadFile(filepath.Join(root, "docs", "observability", "rules.yml"))
	if err != nil {
		t.Fatal(err)
	}
	slugs := slugsByPage(t)
	const main = "runbook_url: https://" + module + "/blob/main/"
	for _, alert := range strings.Split(string(rules), "- alert: ")[1:] {
		_, url, _ := strings.Cut(alert, main)
		file, anchor, _ := strings.Cut(strings.Fields(url + " none")[0], "#")
		if !slugs[file][anchor] {
			t.Errorf("%s: %s has no heading #%s", strings.Fields(alert)[0], file, anchor)
		}
	}
}

// The helpers of this package detect broken input.
func TestHelpers_DetectBrokenInput(t *testing.T) {
	p := readPage("docs/x.md", "# A & B: `c`…\n[a](y.md#z) `[no](link)`\n```go\nx := 1\n```\n")
	if !p.slugs["a--b-c"] || len(p.links) != 1 || len(p.blocks) != 1 || p.blocks[0].line != 4 {
		t.Errorf("readPage returned %+v, want the anchor a--b-c, one link, and one block at line 4", p)
	}
	if file, anchor := p.links[0].resolve(p.name); file != "docs/y.md" || anchor != "z" {
		t.Errorf("the link resolves to %q and %q, want docs/y.md and z", file, anchor)
	}
	text, err := program(p.blocks[0])
	if err != nil || !strings.Contains(text, "_ = x") || !strings.Contains(text, "docs/x.md:4") {
		t.Errorf("program returned %q, %v; want it to use x and to name docs/x.md:4", text, err)
	}
	if _, err := program(block{text: "x := := 1"}); err == nil {
		t.Error("invalid Go was accepted")
	}
	text, err = program(block{page: "docs/x.md", line: 4, text: "err := core.New()"})
	if err != nil {
		t.Fatal(err)
	}
	problems, err := compile([]string{text, "package main\nfunc main() {}"})
	if err != nil || len(problems) == 0 || !strings.HasPrefix(problems[0].Error(), "docs/x.md:4") {
		t.Errorf("compile returned %v, %v; want a problem at docs/x.md:4", problems, err)
	}
}

// The page names the packages with which its blocks are compiled and run.
func TestObservabilityPage_GivesImportPaths(t *testing.T) {
	t.Parallel()
	page := readText(t, "docs/observability/README.md")
	for _, name := range []string{"otelgin", "otelecho", "echootel", "otelhttp", "otelgrpc"} {
		if !strings.Contains(page, "`"+imports[name]+"`") {
			t.Errorf("the page lacks the import path %s", imports[name])
		}
	}
}
