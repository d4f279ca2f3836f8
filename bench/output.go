package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// defaultPages show the results. A scenario's tables go to the page that has its markers.
const defaultPages = "../docs/performance.md,README.md"

// output is where results go.
type output struct {
	dir   string
	pages []string
}

// newOutput returns the output for a folder and a comma-separated list of pages, which may be empty.
func newOutput(dir, pages string) output {
	return output{dir: dir, pages: strings.FieldsFunc(pages, func(r rune) bool { return r == ',' })}
}

// publish prints a report, and replaces its section in the pages and the result files.
func (o output) publish(name string, r report) error {
	fmt.Printf("== %s\n\n%s", name, r.Tables)

	if err := os.MkdirAll(o.dir, 0o755); err != nil {
		return err
	}
	err := errors.Join(
		updateFile(filepath.Join(o.dir, "table.txt"), name, r.Tables+r.Details, true),
		updateFile(filepath.Join(o.dir, "bench.txt"), name, r.Samples, r.Samples != ""),
	)
	if err != nil {
		return err
	}

	for _, page := range o.pages {
		err = errors.Join(err, updateFile(page, name, r.Tables, false))
	}
	return err
}

// publishMachine publishes the description of the machine. A partial run leaves the earlier one,
// which the other scenarios' figures need. If this one differs, it is returned as a note for the
// sections that the run replaces.
func (o output) publishMachine(machine report, partial bool) (note string, err error) {
	table, err := os.ReadFile(filepath.Join(o.dir, "table.txt"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}

	_, earlier, _, found := cutSection(string(table), "machine")
	switch {
	case !partial || !found:
		return "", o.publish("machine", machine)
	case strings.HasPrefix(earlier, strings.TrimSpace(machine.Tables)):
		return "", nil
	default:
		return machine.Tables, nil
	}
}

// updateFile replaces a section of a file. A missing section is appended if add is set.
func updateFile(path, name, content string, add bool) error {
	old, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) && (add || content == "") {
		err = nil
	}
	if err != nil {
		return err
	}

	text, found := replaceSection(string(old), name, content)
	if !found && add {
		text += section(name, content) + "\n"
	}
	return os.WriteFile(path, []byte(text), 0o644)
}

const sectionEnd = "<!-- end -->"

func sectionStart(name string) string { return "<!-- make bench: " + name + " -->" }

func section(name, content string) string {
	return sectionStart(name) + "\n\n" + strings.TrimSpace(content) + "\n\n" + sectionEnd
}

// cutSection splits text around the markers of a section.
func cutSection(text, name string) (before, content, after string, found bool) {
	before, rest, hasStart := strings.Cut(text, sectionStart(name))
	content, after, hasEnd := strings.Cut(rest, sectionEnd)
	return before, strings.TrimSpace(content), after, hasStart && hasEnd
}

func replaceSection(text, name, content string) (replaced string, found bool) {
	before, _, after, found := cutSection(text, name)
	if !found {
		return text, false
	}
	return before + section(name, content) + after, true
}
