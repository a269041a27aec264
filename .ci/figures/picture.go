package main

import (
	"slices"

	"github.com/millrace/millrace/cluster_benchmark/report"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

const pictureFile = "docs/latency.svg"

// picture returns the suite's drawing of the saved histograms, or "" if there are none.
//
// The marks of the p99 have no numbers. One slow round moves the p99 of all rounds together, so
// they could contradict the table's ratios within rounds.
func (d data) picture() string {
	picture := report.Histograms{
		Title: "Latency of independent writes on simulated cloud disks",
		Notes: []string{"Each histogram has the writes of all rounds. To compare the p99, use the table's ratios."},
	}
	for _, r := range pictured {
		panel := report.HistogramPanel{Title: r.name}
		for _, l := range slices.Concat([]library{{setting.Millrace, "Millrace"}}, others) {
			if s := d[r.profile].Rows[r.name][l.target]; s != nil && s.Bins != nil {
				panel.Rows = append(panel.Rows, report.HistogramRow{
					Name: l.title, Highlighted: l.target == setting.Millrace, Bins: *s.Bins, P99: s.Bins.P99(),
				})
			}
		}
		if len(panel.Rows) > 0 {
			picture.Panels = append(picture.Panels, panel)
		}
	}
	if len(picture.Panels) == 0 {
		return ""
	}
	return picture.SVG()
}
