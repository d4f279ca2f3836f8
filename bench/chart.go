package main

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// panel is one comparison in the chart of docs/performance.md.
type panel struct {
	scenario, label string // as in bench.txt
	unit            string
	title, subtitle string
}

// chartRow is a row of panels that compare the same candidates.
type chartRow struct {
	candidates []string
	panels     [panelsPerRow]panel
}

var chartRows = []chartRow{
	{[]string{latchkitName, asyncName, redislockName}, [...]panel{
		requestPanel(distances[0]), requestPanel(distances[1]), requestPanel(distances[2]),
	}},
	{libraries, [...]panel{
		{"distant", "1000 a second", unitP50, "Redis 1 ms away, 1,000 requests/s", "median of a lock and its release"},
		{"contended", "1 ms of work", unitTime, "One key, 32 callers, 1 ms of work", "time per grant"},
		{"contended", "10 ms of work", unitP99Wait, "One key, 32 callers, 10 ms of work", "p99 wait for the lock"},
	}},
	{libraries, [...]panel{
		{"free", "1 goroutine", unitTime, "Free keys, 1 goroutine", "wall time per lock"},
		{"free", "8 goroutines", unitTime, "Free keys, 8 goroutines", "wall time per lock"},
		{"free", "128 goroutines", unitTime, "Free keys, 128 goroutines", "wall time per lock"},
	}},
}

func requestPanel(d distance) panel {
	return panel{"request", d.title, unitP50, "A gin request, " + d.title, "median at the client"}
}

// theme has the colors of a chart. GitHub picks the one that matches the reader's setting.
type theme struct{ name, text, muted, bar, latchkitBar string }

var themes = []theme{
	{"light", "#1f2328", "#59636e", "#c5cdd6", "#0969da"},
	{"dark", "#f0f6fc", "#9198a1", "#4a525c", "#4493f8"},
}

// The layout, in pixels.
const (
	panelsPerRow = 3
	namesWidth   = 210
	panelWidth   = 280
	rowGap       = 14
	titleHeight  = 46
	barPitch     = 25
	longestBar   = 180
)

// drawCharts draws the bench.txt of a folder, and writes the pictures beside it.
func drawCharts(dir string) error {
	samples, err := os.ReadFile(filepath.Join(dir, "bench.txt"))
	if err != nil {
		return err
	}
	for _, th := range themes {
		if err := os.WriteFile(filepath.Join(dir, "comparison-"+th.name+".svg"), []byte(chart(string(samples), th)), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// canvas builds an SVG.
type canvas struct {
	strings.Builder
	theme
}

func chart(samples string, th theme) string {
	c, top := &canvas{theme: th}, 0
	for _, r := range chartRows {
		for bar, name := range r.candidates {
			c.write(0, top+titleHeight+bar*barPitch+13, th.text, isLatchkit(name), name)
		}
		for column, p := range r.panels {
			c.drawPanel(namesWidth+column*panelWidth, top, p, r.candidates, samples)
		}
		top += titleHeight + len(r.candidates)*barPitch + rowGap
	}
	c.write(namesWidth, top+10, th.muted, false, "Shorter is better. Each panel has its own scale.")

	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" font-family="system-ui, sans-serif" font-size="13">`+"\n%s</svg>\n",
		namesWidth+panelWidth*panelsPerRow, top+20, c.String())
}

func isLatchkit(candidate string) bool { return candidate == latchkitName || candidate == asyncName }

func (c *canvas) drawPanel(left, top int, p panel, candidates []string, samples string) {
	c.write(left, top+16, c.text, true, p.title)
	c.write(left, top+34, c.muted, false, p.subtitle)

	nanos, longest := make([]float64, len(candidates)), 0.0
	for row, name := range candidates {
		nanos[row] = median(valuesOf(samples, benchmarkName(p.scenario, p.label, name), p.unit))
		if p.unit != unitTime {
			nanos[row] *= 1e6
		}
		if nanos[row] > longest {
			longest = nanos[row]
		}
	}

	for row, name := range candidates {
		y := top + titleHeight + row*barPitch
		if math.IsNaN(nanos[row]) {
			c.write(left, y+13, c.muted, false, "not measured")
			continue
		}

		color := c.bar
		if isLatchkit(name) {
			color = c.latchkitBar
		}
		width := max(2, int(longestBar*nanos[row]/longest))
		fmt.Fprintf(c, `<rect x="%d" y="%d" width="%d" height="18" rx="3" fill="%s"/>`+"\n", left, y, width, color)
		c.write(left+width+6, y+13, c.text, false, formatNanos(nanos[row]))
	}
}

func (c *canvas) write(x, y int, color string, bold bool, text string) {
	weight := 400
	if bold {
		weight = 600
	}
	fmt.Fprintf(c, `<text x="%d" y="%d" fill="%s" font-weight="%d">%s</text>`+"\n", x, y, color, weight, text)
}

func formatNanos(nanos float64) string {
	if nanos >= 1e6 {
		return number(nanos/1e6) + " ms"
	}
	return number(nanos/1e3) + " µs"
}

// valuesOf returns the figure with the given unit from each of a benchmark's lines.
func valuesOf(samples, benchmark, unit string) (values []float64) {
	for line := range strings.Lines(samples) {
		fields := strings.Fields(line)
		i := slices.Index(fields, unit)
		if i < 1 || fields[0] != benchmark {
			continue
		}
		if value, err := strconv.ParseFloat(fields[i-1], 64); err == nil {
			values = append(values, value)
		}
	}
	return values
}
