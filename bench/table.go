package main

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"text/tabwriter"
)

// table adds a Markdown table to the report. The first column is text, and the others are figures.
func (b *bench) table(header []string, rows ...[]string) {
	widths := make([]int, len(header))
	for _, row := range append([][]string{header}, rows...) {
		for i, cell := range row {
			widths[i] = max(widths[i], len([]rune(cell)), 3)
		}
	}

	rule := make([]string, len(header))
	for i, width := range widths {
		rule[i] = strings.Repeat("-", width-1) + ":"
	}
	rule[0] = strings.Repeat("-", widths[0])

	for _, row := range append([][]string{header, rule}, rows...) {
		b.report.Tables += fmt.Sprintf("| %-*s |", widths[0], row[0])
		for i, cell := range row[1:] {
			b.report.Tables += fmt.Sprintf(" %*s |", widths[i+1], cell)
		}
		b.report.Tables += "\n"
	}
	b.report.Tables += "\n"
}

func cells(texts ...string) []string { return texts }

// row returns a row with one figure for each candidate.
func (r results) row(title string, candidates []string, get figure) []string {
	row := cells(title)
	for _, name := range candidates {
		row = append(row, number(r.median(name, get))+r.failureNote(name))
	}
	return row
}

// rowWithRatios is row, with each other candidate's ratio to the first in parentheses.
func (r results) rowWithRatios(title string, candidates []string, get figure) []string {
	row := r.row(title, candidates, get)
	for i, name := range candidates[1:] {
		if ratio := r.ratio(name, candidates[0], get); !math.IsNaN(ratio) {
			row[i+2] += " (" + times(ratio) + ")"
		}
	}
	return row
}

// failureNote marks a figure that comes from samples with failed operations.
func (r results) failureNote(candidate string) string {
	if errors, stuck := r.failures(candidate); errors > 0 || stuck > 0 {
		return "†"
	}
	return ""
}

func (r results) failures(candidate string) (errors, stuckRounds int64) {
	for _, s := range r[candidate] {
		errors += s.Errors
		if s.Stuck {
			stuckRounds++
		}
	}
	return errors, stuckRounds
}

// details returns every recorded figure of a comparison as a plain-text table.
func (r results) details(label string, candidates []string) string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)

	fmt.Fprint(w, label)
	for _, f := range recordedFigures {
		fmt.Fprint(w, "\t", f.unit)
	}
	fmt.Fprintln(w, "\terrors\tstuck")

	for _, name := range candidates {
		fmt.Fprint(w, "  ", name)
		for _, f := range recordedFigures {
			fmt.Fprint(w, "\t", number(r.median(name, f.get)))
		}
		errors, stuck := r.failures(name)
		fmt.Fprintf(w, "\t%d\t%d\n", errors, stuck)
	}

	check(w.Flush())
	return text.String() + "\n"
}

// number formats a figure with about three significant digits.
func number(value float64) string {
	switch size := math.Abs(value); {
	case math.IsNaN(value) || math.IsInf(value, 0):
		return "–"
	case size >= 1000:
		return withCommas(int(math.Round(value)))
	case size >= 100 || size == 0:
		return fmt.Sprintf("%.0f", value)
	case size >= 10:
		return fmt.Sprintf("%.1f", value)
	case size >= 0.1:
		return fmt.Sprintf("%.2f", value)
	default:
		return fmt.Sprintf("%.3f", value)
	}
}

func times(ratio float64) string { return number(ratio) + "×" }

func withCommas(n int) string {
	if -1000 < n && n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", withCommas(n/1000), max(n, -n)%1000)
}
