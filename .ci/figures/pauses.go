package main

import (
	"fmt"
	"math"
	"slices"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

const (
	// paused is the figure with the time that the machine stood still, in microseconds per second.
	paused     = "paused"
	pausedMark = "‡"
	pausedNote = pausedMark + " Pauses of the machine itself could explain this latency, or one side of this ratio."
)

// explained names the figure that is 1 in the rounds in which pauses could explain a percentile.
func explained(percentile string) string { return percentile + "_paused" }

// putPauses records the pauses of a round, if they were measured.
func (s series) putPauses(round int, r *result.Result) {
	if r.Pauses == nil {
		return
	}
	s.put(paused, round, math.Round(r.Pauses.Total/r.Duration))
	for percentile, slower := range map[string]float64{p50: 0.5, p99: 0.01} {
		if r.Pauses.Explains(r, "latency_us."+percentile, slower) {
			s.put(explained(percentile), round, 1)
		}
	}
}

// isExplained reports whether pauses could explain a figure of a round, counted from 0.
func (s series) isExplained(figure string, round int) bool {
	marks := s[explained(figure)]
	return round < len(marks) && marks[round] == 1
}

// pausedRounds returns the figure paused of all runs of a set that had the meter.
func (d *data) pausedRounds(set string) (all []float64) {
	for _, s := range d.Sets[set] {
		all = append(all, s[paused]...)
	}
	return slices.DeleteFunc(all, func(v float64) bool { return v == absent })
}

// pausedShare returns the median part of the time that the machine stood still in a set's runs.
func (d *data) pausedShare(set string) string {
	all := d.pausedRounds(set)
	if len(all) == 0 {
		return "not measured"
	}
	return fmt.Sprintf("%.1f %%", result.Median(all)/1e4)
}

// pausedLegend returns the legend's line for the mark, or "" if no set had the meter.
func (d *data) pausedLegend() string {
	for set := range d.Sets {
		if len(d.pausedRounds(set)) > 0 {
			return pausedNote + "\n"
		}
	}
	return ""
}
