package main

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/report"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

const noValue = "no valid run"

// table is a table in Markdown. Its first column is text, and the others are numbers.
type table struct{ strings.Builder }

func newTable(titles ...string) *table {
	t := new(table)
	t.row(titles...)
	t.WriteString("|---|" + strings.Repeat("--:|", len(titles)-1) + "\n")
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

// count returns the median rate of a series, to three significant digits.
func (d *data) count(set, label string) string {
	v := d.median(set, label, rate)
	if v == absent {
		return noValue
	}
	return setting.Count(report.ThreeDigits(v))
}

// time returns the median of a figure in microseconds, with its unit.
func (d *data) time(set, label, figure string) string {
	switch us := d.median(set, label, figure); {
	case us == absent:
		return noValue
	case us >= 100e3:
		return fmt.Sprintf("%.1f s", us/1e6)
	case us >= 10e3:
		return fmt.Sprintf("%.0f ms", us/1e3)
	default:
		return fmt.Sprintf("%.2g ms", us/1e3)
	}
}

// part returns the median of a figure that is a ratio itself.
func (d *data) part(set, label, figure string) string {
	if v := d.median(set, label, figure); v != absent {
		return fmt.Sprintf("%.2f", v)
	}
	return noValue
}

// ratio returns the median of the ratios within rounds.
func (d *data) ratio(set, of, to, figure string) string {
	all := d.ratios(set, of, to, figure)
	if len(all) == 0 {
		return noValue
	}
	return fmt.Sprintf("%.2f", result.Median(all))
}

// spread is ratio with the range of the middle half of the rounds.
func (d *data) spread(set, of, to, figure string) string {
	all := d.ratios(set, of, to, figure)
	if len(all) == 0 {
		return noValue
	}
	quarter := len(all) / 4
	return fmt.Sprintf("%.2f (%.2f to %.2f)", result.Median(all), all[quarter], all[len(all)-1-quarter])
}

// withheld returns the median share of the processor time that the host withheld from the runs of a set.
func (d *data) withheld(set string) string {
	var shares []float64
	for _, s := range d.Sets[set] {
		shares = append(shares, s[stolen]...)
	}
	if v := validMedian(shares); v != absent {
		return fmt.Sprintf("%.0f %%", 100*v)
	}
	return "not measured"
}
