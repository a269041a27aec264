package report

import (
	"io"
	"math"
	"regexp"
	"strings"

	"github.com/jedib0t/go-pretty/v6/text"
)

// Screen is a writer with a width. Tables and notes are fitted to it. Any other writer gets lines
// of any length.
type Screen interface {
	io.Writer
	Columns() int
}

// columnsMin is the narrowest layout: a name beside a figure, or a small plot.
const columnsMin = 40

func columnsOf(w io.Writer) int {
	if s, ok := w.(Screen); ok {
		return max(s.Columns(), columnsMin)
	}
	return math.MaxInt32
}

// Wrapped returns a writer that breaks the lines that are too long for w. Each write must consist
// of whole lines.
func Wrapped(w io.Writer) Screen { return lineWrapper{w, columnsOf(w)} }

type lineWrapper struct {
	to      io.Writer
	columns int
}

// Columns implements [Screen].
func (w lineWrapper) Columns() int { return w.columns }

// Write implements [io.Writer].
func (w lineWrapper) Write(data []byte) (int, error) {
	lines := strings.Split(string(data), "\n")
	for i := range lines {
		lines[i] = wrap(lines[i], w.columns)
	}
	if _, err := io.WriteString(w.to, strings.Join(lines, "\n")); err != nil {
		return 0, err
	}
	return len(data), nil
}

// widthOf returns the columns that a line takes. It counts escape sequences, since they are
// printed as text.
func widthOf(line string) int { return text.StringWidth(line) + strings.Count(line, "\x1b") }

// unbroken matches a word with the spaces before it. A number keeps its unit.
var unbroken = regexp.MustCompile(` *(?:[^ ]*\d (?:%|(?:[µm]?s|[KMG]iB|M?B|Mbit)\b)[^ ]*|[^ ]+)`)

// wrap breaks a line between words, and indents the rest by two more spaces. It never splits a
// word, which may be a path to copy.
func wrap(line string, columns int) string {
	if widthOf(line) <= columns {
		return line
	}
	indent := strings.Repeat(" ", len(line)-len(strings.TrimLeft(line, " "))+2)
	var all strings.Builder
	used := 0
	for _, word := range unbroken.FindAllString(line, -1) {
		if used > 0 && used+widthOf(word) > columns {
			all.WriteByte('\n')
			word, used = indent+strings.TrimLeft(word, " "), 0
		}
		all.WriteString(word)
		used += widthOf(word)
	}
	return all.String()
}
