package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/millrace/millrace/cluster_benchmark/report"
)

const pictureFile = "docs/latency.svg"

// pictured has the columns of the README's table that get a panel in the picture.
var pictured = []column{deep, cloudDisks.titled("cloud disks, 256 waiting clients"), fewWrites.titled("cloud disks, 2,000 write/s")}

func (c column) titled(title string) column {
	c.title = title
	return c
}

func isPictured(set, label string) bool {
	return slices.ContainsFunc(pictured, func(c column) bool {
		return c.set == set && slices.ContainsFunc(targets, func(target string) bool { return c.series(target) == label })
	})
}

// binFigure names the figure of a series that has the writes of each round in one of the
// [report.Bins].
func binFigure(bin int) string { return fmt.Sprintf("bin_%03d", bin) }

// putHistogram records the latencies of a round, which are in nanoseconds.
func (s series) putHistogram(round int, h *hdrhistogram.Histogram) {
	for bin, count := range report.NewBins(h) {
		if count > 0 {
			s.put(binFigure(bin), round, count)
		}
	}
}

// histogram returns the writes in each bin, summed over the rounds that count for the series' rate.
func (d *data) histogram(set, label string) (counts report.Bins) {
	s, withDisturbed := d.series(set, label), d.sample(set, label, rate).mark != ""
	for bin := range counts {
		for round, count := range s[binFigure(bin)] {
			if count != absent && (withDisturbed || s.isQuiet(round)) {
				counts[bin] += count
			}
		}
	}
	return counts
}

// histograms is the block that shows the picture.
func histograms(d *data) string {
	d.picture() // to learn which sets are due
	return "![Latency histograms of the five libraries, from the rounds of the table above](" + pictureFile + ")\n"
}

// picture returns the suite's picture of the saved histograms. If one is missing, its set becomes
// due.
func (d *data) picture() (svg string, complete bool) {
	picture := report.Histograms{Title: "Latency of durable writes", Notes: []string{report.PooledNote}}
	complete = true
	for _, load := range pictured {
		panel := report.HistogramPanel{Title: load.title}
		for _, target := range targets {
			label := load.series(target)
			row := report.HistogramRow{
				Name:        strings.Trim(titles[target], "*"),
				Highlighted: target == millrace,
				Bins:        d.histogram(load.set, label),
			}
			row.P99 = row.Bins.P99()
			row.Label = timeText(row.P99) + d.sample(load.set, label, rate).mark
			if row.Bins == (report.Bins{}) {
				d.due, complete = including(d.due, load.set), false
			}
			if strings.HasSuffix(row.Label, disturbedMark) {
				picture.Notes = including(picture.Notes, disturbedNote)
			}
			if strings.HasSuffix(d.sample(load.set, label, p99).mark, pausedMark) {
				row.Label += pausedMark
				picture.Notes = including(picture.Notes, pausedMark+" Pauses of the machine could explain this p99.")
			}
			panel.Rows = append(panel.Rows, row)
		}
		picture.Panels = append(picture.Panels, panel)
	}
	return picture.SVG(), complete
}
