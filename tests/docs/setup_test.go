package docs

import (
	"errors"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// setsUp matches code that sets up a route, an interceptor, a worker or a shutdown.
var setsUp = regexp.MustCompile(`\.(GET|POST|PUT|PATCH|DELETE|Post|Use|Handle|HandleFunc|AddRoutes|Lead|Resume|NewJob|AddFunc|Shutdown|GracefulStop)\(|lock\.\w*Interceptor\(`)

// Compiling is not enough for a block that sets something up: it can still leave a route unprotected.
func TestSetUpBlocks_AreRun(t *testing.T) {
	t.Parallel()
	_, run := spliceShop(t)
	run = append(run, tutorialBlocks(t)...)
	run = append(run, productionBlock(t, "func main()"))

	n := 0
	for _, b := range documentedBlocks(t) {
		if b.lang != "go" || !setsUp.MatchString(b.text) {
			continue
		}
		n++
		isDeclaredInShop := slices.Contains(shopPages, b.page) && (b.isFile() || isValidGo("package shop\n"+b.text))
		if !isDeclaredInShop && !slices.Contains(run, b) {
			t.Errorf("%s:%d: no test runs this block; add a //docs:block directive to one in testdata/shop", b.page, b.line)
		}
	}
	if n < 30 {
		t.Errorf("found %d blocks", n)
	}
}

// Without a prefix, a reader's locks and cache can share a Redis key.
func TestEngines_HaveAPrefix(t *testing.T) {
	t.Parallel()
	n := 0
	for _, b := range documentedBlocks(t) {
		for i, line := range strings.Split(b.text, "\n") {
			if strings.Contains(line, "core.New(") {
				n++
				if !strings.Contains(line, "core.WithPrefix(") {
					t.Errorf("%s:%d: no core.WithPrefix", b.page, b.line+i)
				}
			}
		}
	}
	if n < 20 {
		t.Errorf("found %d engines, want at least 20", n)
	}
}

// documentedBlocks returns the blocks of the pages and of the package comments.
func documentedBlocks(t *testing.T) []block {
	t.Helper()
	var blocks []block
	for _, p := range allPages(t) {
		if p.name != "README.zh-CN.md" { // TestTranslation_MatchesREADME checks that its code is the same
			blocks = append(blocks, p.blocks...)
		}
	}
	for _, pkg := range append(slices.Clone(publicPackages), "contrib/gocronlock") {
		comment, err := readBlocks(pkg + "/doc.go")
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
		blocks = append(blocks, comment...)
	}
	return blocks
}
