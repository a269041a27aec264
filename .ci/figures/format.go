package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/report"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

const (
	noValue     = "no valid run"
	awaited     = "not measured yet"
	notMeasured = "–"
)

// table is a table in Markdown. Its first column is text, and the others are numbers.
type table struct{ strings.Builder }

func newTable(titles ...string) *table { return newAlignedTable("--:", titles) }

// newTextTable returns a table whose columns are all text.
func newTextTable(titles ...string) *table { return newAlignedTable("---", titles) }

// newAlignedTable takes Markdown's alignment mark for all columns but the first.
func newAlignedTable(alignment string, titles []string) *table {
	t := new(table)
	t.row(titles...)
	t.WriteString("|---|" + strings.Repeat(alignment+"|", len(titles)-1) + "\n")
	return t
}

func (t *table) row(cells ...string) { t.WriteString("| " + strings.Join(cells, " | ") + " |\n") }

// across adds a row with a cell for each of some values.
func across[T any](t *table, title string, values []T, cell func(T) string) {
	cells := []string{title}
	for _, v := range values {
		cells = append(cells, cell(v))
	}
	t.row(cells...)
}

// format returns the median of a sample as text, with its mark.
func (s sample) format(text func(float64) string) string {
	if len(s.values) == 0 {
		return noValue
	}
	return text(s.median()) + s.mark
}

func twoDecimals(v float64) string { return fmt.Sprintf("%.2f", v) }

// count returns the median rate of a series, to three significant digits.
func (d *data) count(set, label string) string { return d.number(set, label, rate) }

// number returns the median of a figure, to three significant digits.
func (d *data) number(set, label, figure string) string {
	return d.sample(set, label, figure).format(func(v float64) string { return setting.Count(report.ThreeDigits(v)) })
}

// time returns the median of a figure in microseconds, with its unit.
func (d *data) time(set, label, figure string) string {
	return d.sample(set, label, figure).format(timeText)
}

func timeText(us float64) string {
	switch {
	case us >= 1e6:
		return fmt.Sprintf("%.1f s", us/1e6)
	case us >= 10e3:
		return fmt.Sprintf("%.0f ms", us/1e3)
	}
	return fmt.Sprintf("%.2g ms", us/1e3)
}

// micros returns the median of a figure of a few microseconds.
func (d *data) micros(set, label, figure string) string {
	return d.sample(set, label, figure).format(func(us float64) string { return fmt.Sprintf("%.1f µs", us) })
}

// part returns the median of a figure that is a ratio itself.
func (d *data) part(set, label, figure string) string {
	return d.sample(set, label, figure).format(twoDecimals)
}

// spread returns the median of the ratios within rounds, with the range of their middle half.
func (d *data) spread(set, of, to, figure string) string {
	s := d.ratios(set, of, to, figure)
	return s.format(func(median float64) string {
		quarter := len(s.values) / 4
		return fmt.Sprintf("%.2f (%.2f to %.2f)", median, s.values[quarter], s.values[len(s.values)-1-quarter])
	})
}

// steal returns the median CPU steal of all runs of a set.
func (d *data) steal(set string) string {
	var shares []float64
	for _, s := range d.Sets[set] {
		shares = append(shares, s[stolen]...)
	}
	if shares = slices.DeleteFunc(shares, func(v float64) bool { return v == absent }); len(shares) == 0 {
		return "not measured"
	}
	return fmt.Sprintf("%.0f %%", 100*result.Median(shares))
}
