package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// spliceShop returns the files of testdata/shop that have directives, with their blocks in place, and
// those blocks.
func spliceShop(t *testing.T) (files map[string]string, blocks []block) {
	t.Helper()
	names, err := filepath.Glob("testdata/shop/*.go")
	if err != nil {
		t.Fatal(err)
	}
	files = map[string]string{}
	for _, name := range names {
		source, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		text, spliced, err := splice(filepath.Base(name), string(source))
		if err != nil {
			t.Fatal(err)
		}
		if len(spliced) > 0 {
			files[filepath.Base(name)] = text
			blocks = append(blocks, spliced...)
		}
	}

	for i, b := range blocks {
		if b.isFile() {
			_, code, _ := strings.Cut(b.text, "\n")
			files[fmt.Sprintf("file%d_test.go", i)] = b.lineDirective() + "package shop\n" + code
		}
	}
	return files, blocks
}
