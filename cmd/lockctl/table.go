package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"unicode/utf8"
)

// The columns of the table, in order.
const (
	keyColumn = iota
	kindColumn
	holderColumn
	ageColumn
	leftColumn
	waitColumn
	requestColumn
)

const columnGap = 2

// printTable prints a header and rows within width if it can. A maxLines above 0 limits the lines
// below the header.
//
// Keys are never shortened, so that they can be copied. One that is wider than its column gets a
// line of its own.
func printTable(out io.Writer, rows [][]string, width, maxLines int) error {
	widths := columnWidths(rows, width)
	lines := 0
	for i, cells := range rows {
		text, height := "", 1
		if keyWidth := utf8.RuneCountInString(cells[keyColumn]); keyWidth > widths[keyColumn] {
			text, height = cells[keyColumn]+"\n", 2+(keyWidth-1)/width
			cells = append([]string{""}, cells[1:]...)
		}

		if lines += height; maxLines > 0 && lines > maxLines+1 {
			_, err := fmt.Fprintf(out, "… and %d more\n", len(rows)-i)
			return err
		}
		if _, err := fmt.Fprintln(out, text+formatRow(cells, widths)); err != nil {
			return err
		}
	}
	return nil
}

// columnWidths narrows the request, key and holder columns, in this order, until the table fits.
func columnWidths(rows [][]string, width int) []int {
	const minWidth = 12

	widths := make([]int, len(rows[0]))
	for _, cells := range rows {
		for i, cell := range cells {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}

	total := columnGap * (len(widths) - 1)
	for _, w := range widths {
		total += w
	}
	for _, column := range []int{requestColumn, keyColumn, holderColumn} {
		spare := max(0, min(total-width, widths[column]-minWidth))
		widths[column] -= spare
		total -= spare
	}
	return widths
}

func formatRow(cells []string, widths []int) string {
	padded := make([]string, len(cells))
	for i, cell := range cells {
		format := "%-*s"
		if i == ageColumn || i == leftColumn || i == waitColumn {
			format = "%*s"
		}
		padded[i] = fmt.Sprintf(format, widths[i], shorten(cell, widths[i]))
	}
	return strings.TrimRight(strings.Join(padded, strings.Repeat(" ", columnGap)), " ")
}

// shorten cuts the middle out of text, because both ends say the most.
func shorten(text string, length int) string {
	runes := []rune(text)
	if len(runes) <= length {
		return text
	}
	head := length / 2
	return string(runes[:head]) + "…" + string(runes[len(runes)-(length-head-1):])
}

func isTerminal(out io.Writer) bool {
	file, ok := out.(*os.File)
	if !ok {
		return false
	}
	info, err := file.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// terminalSize gets the size from stty, which works on every Unix. The default is 100 by 30.
func terminalSize() (width, height int) {
	stty := exec.Command("stty", "size")
	stty.Stdin = os.Stdin
	text, err := stty.Output()
	if _, scanned := fmt.Sscan(string(text), &height, &width); err != nil || scanned != nil || width < 1 {
		return 100, 30
	}
	return width, height
}
