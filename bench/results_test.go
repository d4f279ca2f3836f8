package main

import (
	"encoding/xml"
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestChart_MatchesTheResults(t *testing.T) {
	samples := readFile(t, "results/bench.txt")
	for _, th := range themes {
		drawn := readFile(t, "results/comparison-"+th.name+".svg")
		if drawn != chart(samples, th) {
			t.Errorf("the %s chart shows other results: go run . -draw", th.name)
		}
		if strings.Contains(drawn, "not measured") {
			t.Errorf("the %s chart lacks a measurement", th.name)
		}
	}
}

func TestPages_MatchTheResults(t *testing.T) {
	table, pages := readFile(t, "results/table.txt"), newOutput("", defaultPages).pages
	selected, _ := selectScenarios("")
	for _, s := range append(selected, scenario{name: "machine"}) {
		_, measured, _, _ := cutSection(table, s.name)
		if measured == "" {
			t.Errorf("table.txt has no section %q", s.name)
		}

		var shownIn []string
		for _, page := range pages {
			_, shown, _, found := cutSection(readFile(t, page), s.name)
			if !found {
				continue
			}
			shownIn = append(shownIn, page)
			if shown == "" || !strings.HasPrefix(measured, shown) {
				t.Errorf("the section %q of %s is empty or differs from table.txt", s.name, page)
			}
		}

		want := 1
		switch {
		case s.name == "machine":
			want = len(pages)
		case s.offPage:
			want = 0
			if !strings.Contains(readFile(t, "README.md"), "| `"+s.name+"` |") {
				t.Errorf("README.md does not list %q among the other scenarios", s.name)
			}
		}
		if len(shownIn) != want {
			t.Errorf("the section %q is in %v, want it in %d of the pages", s.name, shownIn, want)
		}
	}
}

func TestPublish_WritesEachSectionToItsPage(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"a", "b"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(section(name, "old")), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	out := newOutput(dir, filepath.Join(dir, "a")+","+filepath.Join(dir, "b"))
	if err := errors.Join(out.publish("a", report{Tables: "new a"}), out.publish("b", report{Tables: "new b"})); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"a", "b"} {
		if got, want := readFile(t, filepath.Join(dir, name)), section(name, "new "+name); got != want {
			t.Errorf("page %s has %q, want %q", name, got, want)
		}
	}
}

func TestChart_ShowsMedians(t *testing.T) {
	var samples string
	for _, elapsed := range []time.Duration{1000, 9000, 2400} {
		samples += sample{Ops: 1, Elapsed: elapsed}.benchstatLine(benchmarkName("free", "1 goroutine", latchkitName))
	}
	waited := sample{Ops: 1}
	waited.Wait.add(48 * time.Millisecond)
	samples += waited.benchstatLine(benchmarkName("contended", "10 ms of work", redsyncName))

	svg := chart(samples, themes[0])
	for _, want := range []string{"2.40 µs", "48.0 ms", "not measured"} {
		if !strings.Contains(svg, want) {
			t.Errorf("no %q in\n%s", want, svg)
		}
	}
	for decoder := xml.NewDecoder(strings.NewReader(svg)); ; {
		if _, err := decoder.Token(); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
	}
}

func TestUpdateFile_ReplacesOnlyItsSection(t *testing.T) {
	path := filepath.Join(t.TempDir(), "page.md")
	page := func(first string) string {
		return "intro\n" + section("a", first) + "\nprose\n" + section("b", "kept") + "\n"
	}
	if err := os.WriteFile(path, []byte(page("old")), 0o644); err != nil {
		t.Fatal(err)
	}

	err := errors.Join(updateFile(path, "a", "new", true), updateFile(path, "c", "ignored", false), updateFile(path, "d", "added", true))
	if got, want := readFile(t, path), page("new")+section("d", "added")+"\n"; got != want || err != nil {
		t.Errorf("got %v and\n%s\nwant\n%s", err, got, want)
	}
}

func TestPublishMachine_PartialRunKeepsTheDescription(t *testing.T) {
	out := output{dir: t.TempDir()}
	for _, run := range []struct {
		machine              string
		partial              bool
		wantNote, wantStored string
	}{
		{"Rounds: 5.", true, "", "Rounds: 5."},
		{"Rounds: 5.", true, "", "Rounds: 5."},
		{"Rounds: 1.", true, "Rounds: 1.", "Rounds: 5."},
		{"Rounds: 3.", false, "", "Rounds: 3."},
	} {
		note, err := out.publishMachine(report{Tables: run.machine}, run.partial)
		_, stored, _, _ := cutSection(readFile(t, filepath.Join(out.dir, "table.txt")), "machine")
		if note != run.wantNote || stored != run.wantStored || err != nil {
			t.Errorf("%+v: got the note %q, the description %q and error %v", run, note, stored, err)
		}
	}
}

func TestHistogram_Quantiles(t *testing.T) {
	var h, upper histogram
	for i := 1; i <= 500; i++ {
		h.add(time.Duration(i) * time.Millisecond)
		upper.add(time.Duration(500+i) * time.Millisecond)
	}
	h.merge(upper)

	for q, want := range map[float64]float64{0: 1, 0.5: 500, 0.99: 990, 1: 1000} {
		if got := h.quantileMillis(q); math.Abs(got-want) > want/100 {
			t.Errorf("quantile %v is %v ms, want %v within 1 %%", q, got, want)
		}
	}
}

func TestSelectScenarios_UnknownName(t *testing.T) {
	if _, err := selectScenarios("free,one"); err == nil || !strings.Contains(err.Error(), `"one": must be one of request, free,`) {
		t.Errorf("got error %v", err)
	}
}
