package main

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/report"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// table has a median with its quartiles in each cell.
type table struct {
	corner  string
	rows    []row
	columns []column
}

type column struct {
	title string
	cell  cell
}

// cell returns the text of a column in a row, given the measurement of the row's profile.
type cell func(*measurement, row) string

const notMeasured = "–"

// markdown returns the table with the saved figures.
func (t table) markdown(d data) string {
	var text strings.Builder
	text.WriteString("| " + t.corner + " |")
	for _, c := range t.columns {
		text.WriteString(" " + c.title + " |")
	}
	text.WriteString("\n|---|" + strings.Repeat("--:|", len(t.columns)) + "\n")
	for _, r := range t.rows {
		text.WriteString("| " + r.title + " |")
		for _, c := range t.columns {
			text.WriteString(" " + c.cell(d[r.profile], r) + " |")
		}
		text.WriteString("\n")
	}
	return text.String()
}

// own returns the cells of one of Millrace's own figures.
func own(f figure) cell {
	format := func(v float64) string { return setting.Count(report.ThreeDigits(v)) }
	if f != rate {
		format = func(us float64) string { return twoDigits(us / 1e3) }
	}
	return func(m *measurement, r row) string {
		return newSample(m.values(r.name, setting.Millrace, f)).text(format, m.Rounds)
	}
}

// against returns the cells of Millrace's ratio to another library. They are bold if the median, as
// it is shown, is a loss.
func against(target string) cell {
	return func(m *measurement, r row) string {
		s := ratios(m.values(r.name, setting.Millrace, r.figure), m.values(r.name, target, r.figure))
		text := s.text(twoDigits, m.Rounds)
		if len(s) == 0 || twoDigits(s.median()) == twoDigits(1) {
			return text
		}
		if higher := s.median() > 1; higher != (r.figure == rate) {
			median, quartiles, _ := strings.Cut(text, " ")
			return "**" + median + "** " + quartiles
		}
		return text
	}
}

// ofCeiling is the cell of Millrace's rate relative to the disk's ceiling. That bounds neither a
// log in memory nor a fixed rate.
func ofCeiling(m *measurement, r row) string {
	if strings.HasPrefix(r.name, "in memory") || r.figure != rate {
		return ""
	}
	return ratios(m.values(r.name, setting.Millrace, rate), m.values(r.name, setting.CeilingDisk, rate)).text(twoDigits, m.Rounds)
}

// betweenRows is the cell of the ratio between the two rows that a row names, if it does.
func betweenRows(m *measurement, r row) string {
	if r.of == "" {
		return ""
	}
	return ratios(m.values(r.of, setting.Millrace, r.figure), m.values(r.to, setting.Millrace, r.figure)).text(twoDigits, m.Rounds)
}

// sample has a value for each round with a valid result, in ascending order.
type sample []float64

func newSample(values []float64) sample {
	return slices.DeleteFunc(slices.Sorted(slices.Values(values)), func(v float64) bool { return v == 0 })
}

// ratios returns the ratios within each round that has both values.
func ratios(of, to []float64) sample {
	var all []float64
	for round := range min(len(of), len(to)) {
		if to[round] > 0 {
			all = append(all, of[round]/to[round])
		}
	}
	return newSample(all)
}

func (s sample) median() float64 { return result.Median(s) }

// quartiles returns the medians of the lower and the upper half. Of six values, these are the second
// and the fifth.
func (s sample) quartiles() (lower, upper float64) {
	half := (len(s) + 1) / 2
	return s[:half].median(), s[len(s)-half:].median()
}

// text returns the median with its quartiles. It says if some of the rounds are missing.
func (s sample) text(format func(float64) string, rounds int) string {
	if len(s) == 0 {
		return notMeasured
	}
	lower, upper := s.quartiles()
	spread := format(lower) + "–" + format(upper)
	if len(s) < rounds {
		spread += fmt.Sprintf("; %d of %d rounds", len(s), rounds)
	}
	return format(s.median()) + " (" + spread + ")"
}

// twoDigits returns a positive number with two significant digits, as in 0.64, 1.0 and 130.
func twoDigits(v float64) string {
	rounded, _ := strconv.ParseFloat(fmt.Sprintf("%.1e", v), 64)
	decimals := 1 - int(math.Floor(math.Log10(rounded)+1e-9)) // Log10 may fall just short of a whole number
	return strconv.FormatFloat(rounded, 'f', max(0, decimals), 64)
}

func percent(part float64) string { return fmt.Sprintf("%.0f %%", 100*part) }
