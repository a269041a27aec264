package report

import (
	"fmt"
	"html"
	"io"
	"slices"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// PictureMark begins every picture, so that it can be told from other files.
const PictureMark = `<svg class="millrace-report"`

// Sizes in a picture, in pixels. A letter's width is an estimate, since the reader's fonts are unknown.
const (
	pictureMargin = 16
	letterWidth   = 7
	lineHeight    = 22
	barHeight     = 14
	barWidthMax   = 110
	panelWidthMin = barWidthMax + 135 // and the figures behind the longest bar
	panelsInARow  = 3
)

// WritePicture writes an SVG image of the throughput and p99 of all runs, for pages that can't run scripts, such as a README. Each
// scenario has a panel with its own scale. The sources are results, not histogram files. Errors are those of w.
func WritePicture(w io.Writer, sources []Source) error {
	p := newPage(sources)
	d := &drawing{page: p, panelWidth: panelWidthMin, y: pictureMargin + 14}
	for _, r := range p.Runs {
		d.left = max(d.left, 2*pictureMargin+letterWidth*len(p.label(r)))
		d.panelWidth = max(d.panelWidth, pictureMargin+letterWidth*len(r.Settings))
	}
	title := "Writes per second, and p99 of their latency"
	if p.Spread {
		title += "; medians of rounds"
	}
	d.text(pictureMargin, `font-weight="bold"`, title)
	for panels := range slices.Chunk(p.scenarios, panelsInARow) {
		d.row(panels)
	}
	width := max(d.left+d.panelWidth*min(len(p.scenarios), panelsInARow), 2*pictureMargin+8*len(title))
	_, err := fmt.Fprintf(w, `%s xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[2]d %[3]d" role="img"
font-family="Helvetica, Arial, sans-serif" font-size="13" fill="#1c2430">
<title>%s</title>
<rect width="100%%" height="100%%" rx="6" fill="#fff"/>
%s</svg>
`, PictureMark, width, d.y+pictureMargin, html.EscapeString(p.Answer), d.String())
	return err
}

// drawing is a picture as it is written, from top to bottom.
type drawing struct {
	strings.Builder
	page       *page
	left       int // where the first panel begins
	panelWidth int
	y          int // the baseline of the current line
}

func (d *drawing) text(x int, attributes, text string) {
	fmt.Fprintf(d, "<text x=\"%d\" y=\"%d\" %s>%s</text>\n", x, d.y, attributes, html.EscapeString(text))
}

// row draws panels side by side, with one line for each target that any of them has.
func (d *drawing) row(panels [][]*run) {
	d.y += lineHeight + 6
	for i, runs := range panels {
		d.text(d.left+i*d.panelWidth, `fill="#5b6675"`, runs[0].Settings)
	}
	for _, line := range groupBy(slices.Concat(panels...), d.page.label) {
		d.y += lineHeight
		d.text(d.left-pictureMargin, `text-anchor="end"`, d.page.label(line[0]))
		for i, runs := range panels {
			if at := slices.IndexFunc(runs, func(r *run) bool { return slices.Contains(line, r) }); at >= 0 {
				d.bar(d.left+i*d.panelWidth, runs[at], runs)
			}
		}
	}
}

// bar draws a run on the scale of the fastest one in its panel.
func (d *drawing) bar(x int, r *run, panel []*run) {
	if r.Problem != "" {
		d.text(x, `fill="#b42318"`, "can't be used")
		return
	}
	most := 1.0
	for _, other := range only(panel, func(r *run) bool { return r.Problem == "" }) {
		most = max(most, other.group.Value("put_per_s"))
	}
	color, rate := "#9aa5b4", r.group.Value("put_per_s")
	if r.Name == setting.Millrace {
		color = "#0b62c4"
	}
	width := max(1, int(barWidthMax*rate/most+0.5))
	fmt.Fprintf(d, "<rect x=\"%d\" y=\"%d\" width=\"%d\" height=\"%d\" rx=\"2\" fill=\"%s\"/>\n", x, d.y-barHeight+2, width, barHeight, color)
	fmt.Fprintf(d, "<text x=\"%d\" y=\"%d\">%s <tspan font-size=\"11\" fill=\"#5b6675\">%s</tspan></text>\n",
		x+width+6, d.y, setting.Count(ThreeDigits(rate)), latency(r.group.Value("latency_us.p99")))
}

// ThreeDigits rounds a rate to three significant digits, or to a whole number.
func ThreeDigits(v float64) float64 {
	unit := 1.0
	for v >= 1000*unit {
		unit *= 10
	}
	return unit * float64(int64(v/unit+0.5))
}
