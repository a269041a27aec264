package report

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// The plot fits a terminal of 80 columns, axes included, and shrinks for a narrower one.
const (
	plotColumns = 68
	plotMargins = 12
	plotRows    = 12
	plotNines   = 6.0 // percentiles go to 99.9999 %
	plotOverlap = '*'
)

// textCurve is latency by percentile over all rounds of a group.
type textCurve struct {
	mark      rune
	histogram *hdrhistogram.Histogram
	nines     float64 // extent of the curve: 3 for 1,000 requests, which reach 99.9 %
}

// plotLatency draws latency by percentile, with each source's letter as its mark. A histogram may
// be nil, and requests has the number behind each. The axis of percentiles is logarithmic: each
// step has a tenth of the writes of the one before.
//
// The plot is drawn here because terminal chart libraries lack such an axis, or need color to
// distinguish curves.
func plotLatency(w io.Writer, letters []string, histograms []*hdrhistogram.Histogram, requests []float64) {
	var list []textCurve
	for i, h := range histograms {
		if h != nil && len(letters[i]) == 1 { // a mark is one character
			list = append(list, textCurve{rune(letters[i][0]), h, min(plotNines, math.Log10(max(1, requests[i])))})
		}
	}
	if len(list) == 0 {
		return
	}
	p := newTextPlot(list, min(plotColumns, columnsOf(w)-plotMargins))
	for _, c := range list {
		p.draw(c)
	}
	p.print(w)
}

// textPlot is a grid of characters. Row 0 is at the top.
type textPlot struct {
	cells     [plotRows][]rune
	columns   int
	low, high float64 // range of the latency axis, as log10 of nanoseconds
	nines     float64 // length of the percentile axis
}

func newTextPlot(list []textCurve, columns int) *textPlot {
	p := &textPlot{columns: columns, low: math.Inf(1), high: math.Inf(-1), nines: 1}
	for _, c := range list {
		p.nines = max(p.nines, c.nines)
		p.low = min(p.low, math.Log10(float64(max(c.histogram.Min(), 1))))
		p.high = max(p.high, math.Log10(float64(max(c.at(c.nines), 1))))
	}
	p.low, p.high = tickBelow(p.low), tickAbove(p.high)
	if p.low == p.high {
		p.high = tickAbove(p.high + 0.01)
	}
	for r := range p.cells {
		p.cells[r] = slices.Repeat([]rune{' '}, columns)
	}
	return p
}

// at returns the latency in nanoseconds at the percentile with that many nines: 2 means p99.
func (c *textCurve) at(nines float64) int64 {
	return result.ValueAt(c.histogram, 100*(1-math.Pow(10, -nines)))
}

// plotTicks are the logarithms of the ticks in each decade of latency, at which the axis may also
// end.
var plotTicks = []float64{0, math.Log10(2), math.Log10(5), 1}

// tickTolerance is the distance at which a latency still counts as on a tick: a histogram's
// rounding error.
const tickTolerance = 0.001

func tickBelow(v float64) float64 {
	v += tickTolerance
	down := math.Floor(v)
	for _, s := range plotTicks {
		if up := math.Floor(v) + s; up <= v {
			down = up
		}
	}
	return down
}

func tickAbove(v float64) float64 {
	v -= tickTolerance
	for _, s := range plotTicks {
		if up := math.Floor(v) + s; up >= v {
			return up
		}
	}
	return v
}

// row returns the row of a latency, given its logarithm.
func (p *textPlot) row(v float64) int {
	part := (v - p.low) / (p.high - p.low)
	return plotRows - 1 - int(math.Round(min(max(part, 0), 1)*(plotRows-1)))
}

// column returns the column of a percentile.
func (p *textPlot) column(nines float64) int {
	return int(math.Round(nines / p.nines * float64(p.columns-1)))
}

// draw adds a curve to the grid, and fills vertical gaps to keep the line continuous.
func (p *textPlot) draw(c textCurve) {
	before := -1
	for column := range p.columns {
		nines := float64(column) / float64(p.columns-1) * p.nines
		if nines > c.nines+1e-9 {
			return
		}
		row := p.row(math.Log10(float64(max(c.at(nines), 1))))
		top, bottom := row, row
		if before > row+1 {
			bottom = before - 1
		}
		for r := top; r <= bottom; r++ {
			cell := &p.cells[r][column]
			if *cell == ' ' {
				*cell = c.mark
			} else {
				*cell = plotOverlap
			}
		}
		before = row
	}
}

func (p *textPlot) print(w io.Writer) {
	labels := map[int]string{}
	for decade := math.Floor(p.low); decade <= p.high; decade++ {
		for _, s := range plotTicks[:3] {
			if v := decade + s; v >= p.low-1e-9 && v <= p.high+1e-9 && labels[p.row(v)] == "" {
				labels[p.row(v)] = tickLatency(math.Pow(10, v) / 1e3)
			}
		}
	}
	fmt.Fprintf(w, "\n  latency by percentile, all rounds together%s\n", p.legend())
	for r := range p.cells {
		axis := "│"
		if labels[r] != "" {
			axis = "┤"
		}
		fmt.Fprintln(w, strings.TrimRight(fmt.Sprintf("%8s %s%s", labels[r], axis, string(p.cells[r])), " "))
	}
	line, text := []rune(strings.Repeat("─", p.columns)), []rune(strings.Repeat(" ", p.columns+2))
	free := 0 // first column that is free for a label
	for tick := 0.0; tick <= p.nines+1e-9; tick++ {
		column := p.column(tick)
		line[column] = '┬'
		label := ninesText(tick)
		begin := min(max(column-len(label)/2, 0), len(text)-len(label))
		if begin >= free {
			copy(text[begin:], []rune(label))
			free = begin + len(label) + 1
		}
	}
	fmt.Fprintf(w, "%8s └%s\n%8s  %s\n", "", string(line), "", strings.TrimRight(string(text), " "))
}

// legend explains the mark of overlapping curves, if there are any.
func (p *textPlot) legend() string {
	for r := range p.cells {
		if strings.ContainsRune(string(p.cells[r]), plotOverlap) {
			return ", * where they overlap"
		}
	}
	return ""
}

// tickLatency formats a tick, given in microseconds, as a whole number with a suitable unit.
func tickLatency(us float64) string {
	unit := "µs"
	switch {
	case us >= 0.999e6:
		us, unit = us/1e6, "s"
	case us >= 0.999e3:
		us, unit = us/1e3, "ms"
	case us < 0.999:
		us, unit = us*1e3, "ns"
	}
	return strconv.FormatFloat(math.Round(us), 'f', 0, 64) + " " + unit
}

// ninesText returns whole nines as a percentage: 0 %, 90 %, 99 %, 99.9 %.
func ninesText(nines float64) string {
	return strconv.FormatFloat(100*(1-math.Pow(10, -nines)), 'f', max(0, int(nines)-2), 64) + "%"
}
