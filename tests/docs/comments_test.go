package docs

import (
	"io/fs"
	"os"
	"regexp"
	"testing"
)

// Links from the comments of the public packages lead to pages and headings.
func TestCommentLinks_Resolve(t *testing.T) {
	t.Parallel()
	slugs := slugsByPage(t)
	pageLink := regexp.MustCompile(`https://` + regexp.QuoteMeta(module) + `/blob/main/(\S+\.md)(?:#([\w-]+))?`)
	n := 0
	for _, pkg := range publicPackages {
		files, err := fs.Glob(os.DirFS(root), pkg+"/*.go")
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			for _, found := range pageLink.FindAllStringSubmatch(readText(t, file), -1) {
				n++
				if headings, exists := slugs[found[1]]; !exists || found[2] != "" && !headings[found[2]] {
					t.Errorf("%s: %s does not exist", file, found[0])
				}
			}
		}
	}
	if n < 10 {
		t.Errorf("found %d links", n)
	}
}
