package report

import (
	"fmt"
	"io"
	"slices"
	"strings"

	pretty "github.com/jedib0t/go-pretty/v6/table"
	"github.com/jedib0t/go-pretty/v6/text"
)

const (
	columnGap = "  "
	// wordsWidthMin is the width below which wrapped names become hard to read.
	wordsWidthMin = 32
)

// textColumn is a column as a terminal shows it.
type textColumn struct {
	Column
	cells        []string // the title, then the rows
	width, least int      // as printed, and if wrapped as far as possible
}

// Print writes the table as text. Columns with Far above 0 are omitted unless all is set. On a
// [Screen] that is too narrow, words are wrapped, and the columns that still don't fit follow in
// another table.
func (t *Table) Print(w io.Writer, all bool) {
	if len(t.Rows) == 0 {
		return
	}
	room := columnsOf(w)
	for i, part := range splitColumns(t.textColumns(all, room), room) {
		if i > 0 {
			fmt.Fprintln(w)
		}
		narrowColumns(part, room)
		fmt.Fprintln(w, renderColumns(part))
	}
	if legend := t.marksAbout(all); legend != "" {
		fmt.Fprintln(w, legend)
	}
}

// filled reports whether a column has any text.
func (t *Table) filled(column int) bool {
	return slices.ContainsFunc(t.Rows, func(r Row) bool { return r.Cells[column].Text != "" })
}

// dropEmptyColumns removes the columns without any text.
func (t *Table) dropEmptyColumns() {
	for i := len(t.Columns) - 1; i >= 0; i-- {
		if t.filled(i) {
			continue
		}
		t.Columns = slices.Delete(t.Columns, i, i+1)
		for j := range t.Rows {
			t.Rows[j].Cells = slices.Delete(t.Rows[j].Cells, i, i+1)
		}
	}
}

// textColumns returns the names of the rows, and the columns to print.
func (t *Table) textColumns(all bool, room int) []textColumn {
	names := []string{t.Head}
	for _, r := range t.Rows {
		names = append(names, r.Name)
	}
	columns := []textColumn{newTextColumn(Column{Words: true}, names, room)}
	for i, c := range t.Columns {
		if !t.filled(i) || (c.Far > 0 && !all) {
			continue
		}
		// Marks hang to the right, so that the digits stay aligned.
		marks := 0
		for _, r := range t.Rows {
			marks = max(marks, widthOf(r.Cells[i].Marks))
		}
		cells := []string{c.Title + strings.Repeat(" ", marks)}
		for _, r := range t.Rows {
			cells = append(cells, r.Cells[i].Text+text.Pad(r.Cells[i].Marks, marks, ' '))
		}
		columns = append(columns, newTextColumn(c, cells, room))
	}
	return columns
}

func newTextColumn(of Column, cells []string, room int) textColumn {
	c := textColumn{Column: of, cells: cells}
	for _, cell := range cells {
		c.width = max(c.width, widthOf(cell))
	}
	if c.least = c.width; c.Words {
		c.least = min(c.width, wordsWidthMin, room/3)
	}
	return c
}

// splitColumns returns tables that can be narrowed to fit. Each begins with the first column.
func splitColumns(columns []textColumn, room int) [][]textColumn {
	fits := func(some ...[]textColumn) bool {
		sum := -len(columnGap)
		for _, c := range slices.Concat(some...) {
			sum += len(columnGap) + c.least
		}
		return sum <= room
	}
	names := columns[:1]
	parts := [][]textColumn{slices.Clone(names)}
	for rest := columns[1:]; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].attached && fits(names, rest[:n+1]) {
			n++
		}
		if last := &parts[len(parts)-1]; len(*last) == 1 || fits(*last, rest[:n]) {
			*last = append(*last, rest[:n]...)
		} else {
			parts = append(parts, slices.Concat(names, rest[:n]))
		}
		rest = rest[n:]
	}
	return parts
}

// narrowColumns takes the excess width from the columns that have the most to give.
func narrowColumns(columns []textColumn, room int) {
	excess := -len(columnGap) - room
	for _, c := range columns {
		excess += len(columnGap) + c.width
	}
	for ; excess > 0; excess-- {
		widest := &columns[0]
		for i := range columns {
			if c := &columns[i]; c.width-c.least > widest.width-widest.least {
				widest = c
			}
		}
		widest.width = max(widest.width-1, widest.least)
	}
}

// wrapCell is [wrap], but it splits a word that would push the other columns aside.
func wrapCell(cell string, width int) string {
	var all strings.Builder
	used := 0
	for _, r := range wrap(cell, width) {
		size := widthOf(string(r))
		if used += size; r == '\n' {
			used = 0
		} else if used > width {
			all.WriteByte('\n')
			used = size
		}
		all.WriteRune(r)
	}
	return all.String()
}

func renderColumns(columns []textColumn) string {
	p := pretty.NewWriter()
	p.SetStyle(pretty.StyleLight)
	style := p.Style()
	style.Format.Header = text.FormatDefault
	style.Options = pretty.OptionsNoBordersAndSeparators
	style.Options.SeparateHeader, style.Options.SeparateColumns = true, true
	style.Box.PaddingLeft, style.Box.PaddingRight = "", ""
	style.Box.MiddleVertical, style.Box.MiddleSeparator = columnGap, "──"
	p.SuppressTrailingSpaces()
	rows := make([]pretty.Row, len(columns[0].cells))
	for _, c := range columns {
		for i, cell := range c.cells {
			if c.Words {
				cell = wrapCell(cell, c.width)
			} else { // the library's alignment would trim the room for marks
				cell = strings.Repeat(" ", c.width-widthOf(cell)) + cell
			}
			rows[i] = append(rows[i], cell)
		}
	}
	p.AppendHeader(rows[0])
	p.AppendRows(rows[1:])
	return p.Render()
}
