package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The two READMEs have the same code, links and figures, paragraph by paragraph.
func TestTranslation_MatchesREADME(t *testing.T) {
	t.Parallel()
	english, chinese := outlineOf(t, "README.md"), outlineOf(t, "README.zh-CN.md")
	for i := range max(len(english), len(chinese)) {
		a, b := "nothing", "nothing"
		if i < len(english) {
			a = english[i]
		}
		if i < len(chinese) {
			b = chinese[i]
		}
		if a != b {
			t.Fatalf("README.md and README.zh-CN.md differ. The original has\n%s\nand the translation\n%s", a, b)
		}
	}
}

var (
	// marks match what a translation must not change: code, link targets and figures.
	marks        = regexp.MustCompile("`[^`]+`|" + `\]\([^)]+\)|srcset="[^"]+"|src="[^"]+"|\d+(?:[.,]\d+)+|\d{3,}`)
	comments     = regexp.MustCompile(`(^|\s+)(//|#) .*`)
	languageLink = regexp.MustCompile(`\]\(README(\.zh-CN)?\.md\)`)
)

// outlineOf returns the marks of each paragraph, heading and table row, in order, and each line of
// code without its comment.
func outlineOf(t *testing.T, page string) (outline []string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, page))
	if err != nil {
		t.Fatal(err)
	}
	var paragraph []string
	end := func() {
		if text := strings.Join(paragraph, "\n"); text != "" {
			level := text[:len(text)-len(strings.TrimLeft(text, "#"))]
			found := marks.FindAllString(languageLink.ReplaceAllString(text, ""), -1)
			slices.Sort(found) // word order differs between languages
			outline = append(outline, level+"text with "+strings.Join(found, " "))
		}
		paragraph = nil
	}
	code := ""
	for line := range strings.Lines(string(text)) {
		line = strings.TrimRight(line, "\n")
		switch fence, ok := strings.CutPrefix(line, "```"); {
		case ok && code == "":
			end()
			code = fence + "code"
		case ok:
			code = ""
		case code == "mermaidcode":
			outline = append(outline, code) // its labels are translated
		case code != "":
			outline = append(outline, comments.ReplaceAllString(line, ""))
		default:
			if line == "" || strings.HasPrefix(line, "|") {
				end()
			}
			if line != "" {
				paragraph = append(paragraph, line)
			}
		}
	}
	end()
	return outline
}
