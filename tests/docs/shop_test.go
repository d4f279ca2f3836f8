package docs

import (
	"flag"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// shopPages are the pages whose Go blocks become part of the package in testdata/shop.
var shopPages = []string{"docs/recipes.md", "docs/jobs.md", "docs/migration.md", "docs/testing.md"}

var shopRun = flag.String("shop.run", "", "run only the tests of testdata/shop that match this regular expression")

// The code of shopPages behaves as its page says. The tests in testdata/shop call it, and the tests that
// the pages show run with them.
func TestShop_Behaves(t *testing.T) {
	t.Parallel()
	files, _ := spliceShop(t)
	for _, p := range allPages(t) {
		if !slices.Contains(shopPages, p.name) {
			continue
		}
		for _, b := range p.blocks {
			if text, ok := shopFile(t, b); ok {
				files[fmt.Sprintf("block%d_test.go", len(files))] = text
			}
		}
	}

	overlay := writeOverlay(t, "testdata/shop", files)
	cmd := exec.CommandContext(t.Context(), "go", "test", "-overlay", overlay, "-vet=off", "-count=1", "-timeout=3m", "-run", *shopRun, "./testdata/shop")
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("the shop's tests failed: %v\n%s", err, out)
	}
	if strings.Contains(string(out), "[no tests to run]") {
		t.Errorf("-shop.run %q selects no test", *shopRun)
	}
}

// shopFile returns a block as a file of package shop, and reports whether it is one. Statements are not,
// because no test could call them.
func shopFile(t *testing.T, b block) (text string, ok bool) {
	t.Helper()
	switch {
	case b.lang != "go":
		return "", false
	case strings.HasPrefix(b.text, "package shop\n"):
		return b.lineDirective() + b.text, true
	case isValidGo("package shop\n" + b.text):
		text, err := addHeader("shop", b.lineDirective()+b.text)
		if err != nil {
			t.Fatal(err)
		}
		return text, true
	case b.page == "docs/recipes.md":
		t.Errorf("%s:%d: a recipe must consist of declarations, so that a test can call it", b.page, b.line)
	}
	return "", false
}
