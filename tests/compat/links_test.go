package compat

import (
	"fmt"
	"go/doc/comment"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A release cannot be changed, and its links lead to main, so their targets must stay.
func TestLinks_OfEveryRelease(t *testing.T) {
	t.Parallel()

	forEachRelease(t, releases, func(t *testing.T, releaseDir string) {
		links := findLinks(t, releaseDir)
		if links[target{path: "httplock", anchor: "hdr-Busy", isGodoc: true}] == nil {
			t.Error("the links of the release do not include its problem types")
		}
		for _, broken := range brokenLinks(t, links, repository(t)) {
			t.Errorf("release %.7s: %s", filepath.Base(releaseDir), broken)
		}
	})
}

func TestLinks_BrokenOnesAreReported(t *testing.T) {
	t.Parallel()

	const main = "https://" + rootModule + "/blob/main/"
	release, today := t.TempDir(), t.TempDir()
	for name, text := range map[string]string{
		"core/doc.go":              "// " + main + "docs/a.md#the-ttl-option.\n// " + main + "docs/a.md#in-code",
		"core/log.go":              `"see docs/a.md or docs/moved.md"`,
		"core/log_test.go":         "// docs/not-shipped.md",
		"docs/dashboard.json":      `{"url": "` + main + `docs/a.md#kept"}`,
		"docs/rules.yml":           "runbook_url: " + main + "docs/a.md#renamed",
		"httplock/refusal.go":      "A = types + \"Bad_key\"\nB = types + \"Busy\"\ntypes = \"" + problemTypePrefix + `"`,
		"sqllock/example_test.go":  "// https://" + rootModule + "/tree/main/examples/gone",
		"sqllock/testdata/text.go": "// docs/not-shipped.md",
	} {
		writeFile(t, filepath.Join(release, name), text)
	}
	writeFile(t, filepath.Join(today, "docs/a.md"), "## The `TTL` option?\n<a id=\"kept\"></a>\n```sh\n# in code\n```\n")
	writeFile(t, filepath.Join(today, "httplock/doc.go"), "// Package httplock.\n//\n// # Bad key\n//\n// Text.\npackage httplock\n")

	want := []string{
		"core/doc.go:2 links to docs/a.md#in-code, but that anchor is gone",
		"core/log.go:1 links to docs/moved.md, but that page is gone",
		"docs/rules.yml:1 links to docs/a.md#renamed, but that anchor is gone",
		"httplock/refusal.go:2 links to the godoc of httplock#hdr-Busy, but that anchor is gone",
		"sqllock/example_test.go:1 links to examples/gone, but that page is gone",
	}
	if got := brokenLinks(t, findLinks(t, release), today); !slices.Equal(got, want) {
		t.Errorf("got:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// A target is where a link leads: a file or directory on main, or the godoc of a package.
type target struct {
	path, anchor string
	isGodoc      bool
}

func (to target) String() string {
	text := strings.TrimSuffix(to.path+"#"+to.anchor, "#")
	if to.isGodoc {
		return "the godoc of " + text
	}
	return text
}

const (
	problemTypePrefix = "https://pkg.go.dev/" + rootModule + "/httplock#hdr-"

	pathAndAnchor = `([\w./-]*\w)/?(?:#([\w-]+))?`
)

var (
	mainURL  = regexp.MustCompile(regexp.QuoteMeta(rootModule) + `/(?:blob|tree)/main/` + pathAndAnchor)
	godocURL = regexp.MustCompile(regexp.QuoteMeta("pkg.go.dev/"+rootModule+"/") + pathAndAnchor)

	// pageName matches a page that a comment, an error or a log line names without a URL.
	pageName = regexp.MustCompile(`[\s"(](docs/[\w/-]+\.md)(?:#([\w-]+))?`)

	// problemTypes writes out the URLs that httplock builds from a prefix, and drops the bare prefix.
	problemTypes = strings.NewReplacer(`types + "`, `"`+problemTypePrefix, `"`+problemTypePrefix+`"`, "")
)

// findLinks returns the targets that a release links to, each with its places as "file:line".
func findLinks(t *testing.T, releaseDir string) map[target][]string {
	t.Helper()

	links := map[target][]string{}
	err := fs.WalkDir(os.DirFS(releaseDir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() || !isReadByUsers(name) {
			return err
		}

		// A relative link in a page stays within its release.
		patterns := []*regexp.Regexp{mainURL, godocURL}
		if path.Ext(name) != ".md" {
			patterns = append(patterns, pageName)
		}

		text := problemTypes.Replace(readFile(t, filepath.Join(releaseDir, name)))
		for _, pattern := range patterns {
			for _, at := range pattern.FindAllStringIndex(text, -1) {
				match := pattern.FindStringSubmatch(text[at[0]:at[1]])
				to := target{path: match[1], anchor: match[2], isGodoc: pattern == godocURL}
				links[to] = append(links[to], fmt.Sprintf("%s:%d", name, 1+strings.Count(text[:at[1]], "\n")))
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return links
}

// isReadByUsers reports whether a file is more than a test or a benchmark. Examples are part of the
// godoc.
func isReadByUsers(name string) bool {
	parts := strings.Split(name, "/")
	isTest := strings.HasSuffix(name, "_test.go") && !strings.Contains(path.Base(name), "example")
	return !isTest && parts[0] != "tests" && parts[0] != "bench" && !slices.Contains(parts, "testdata")
}

// brokenLinks returns a sorted line for each target that does not exist in dir.
func brokenLinks(t *testing.T, links map[target][]string, dir string) []string {
	t.Helper()

	var broken []string
	for to, places := range links {
		var gone string
		switch name := filepath.Join(dir, to.path); {
		case !exists(name):
			gone = "page"
		case to.anchor == "":
			continue
		case to.isGodoc && !slices.Contains(godocAnchors(t, name), to.anchor),
			!to.isGodoc && !slices.Contains(pageAnchors(readFile(t, name)), to.anchor):
			gone = "anchor"
		default:
			continue
		}
		broken = append(broken, fmt.Sprintf("%s links to %s, but that %s is gone", strings.Join(places, ", "), to, gone))
	}

	slices.Sort(broken)
	return broken
}

var (
	fencedCode     = regexp.MustCompile("(?s)```.*?```")
	heading        = regexp.MustCompile(`(?m)^#{1,6} +(.*\S)`)
	explicitAnchor = regexp.MustCompile(`<a (?:id|name)="([^"]+)"`)
	punctuation    = regexp.MustCompile(`[^\pL\pN _-]`)
)

// pageAnchors returns the anchors that GitHub gives a page of Markdown.
func pageAnchors(page string) []string {
	page = fencedCode.ReplaceAllString(page, "")

	var anchors []string
	for _, match := range heading.FindAllStringSubmatch(page, -1) {
		words := punctuation.ReplaceAllString(strings.ToLower(match[1]), "")
		anchors = append(anchors, strings.ReplaceAll(words, " ", "-"))
	}
	for _, match := range explicitAnchor.FindAllStringSubmatch(page, -1) {
		anchors = append(anchors, match[1])
	}
	return anchors
}

// godocAnchors returns the anchors of the headings in the comment of the package in dir.
func godocAnchors(t *testing.T, dir string) []string {
	t.Helper()

	file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(dir, "doc.go"), nil, parser.PackageClauseOnly|parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}

	var anchors []string
	for _, block := range new(comment.Parser).Parse(file.Doc.Text()).Content {
		if h, isHeading := block.(*comment.Heading); isHeading {
			anchors = append(anchors, h.DefaultID())
		}
	}
	return anchors
}
