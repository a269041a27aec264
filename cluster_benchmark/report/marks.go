package report

import (
	"cmp"
	"slices"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// A mark after a figure refers to a warning.
const (
	markDisturbed = "*"
	markLate      = "†"
	markPaused    = "‡"
)

var markLegends = []struct{ mark, about string }{
	{markDisturbed, "disturbed or throttled"},
	{markLate, "the load generator was late"},
	{markPaused, "the machine paused"},
}

// marks returns the marks of a group's figure. A disturbance concerns all figures of a run, and is
// marked once, at its rate.
func (f *Figure) marks(g *result.Group) (marks string) {
	if f.Better == More && slices.ContainsFunc(g.Rounds, wasHindered) {
		marks += markDisturbed
	}
	if f.field == "latency_us.p99" && slices.ContainsFunc(g.Rounds, wasIssuedLate) {
		marks += markLate
	}
	explains := func(m pausedMachine) bool { return f.isExplained(g, m.host) }
	if f.isTail() && slices.ContainsFunc(pausedMachines(g.Rounds), explains) {
		marks += markPaused
	}
	return marks
}

func wasHindered(r result.Result) bool {
	for _, p := range r.PausesByHost() {
		if p.Throttled != nil && p.Throttled.Periods > 0 {
			return true
		}
	}
	return r.Disturbed != ""
}

// wasIssuedLate reports whether much of the p99 is the load generator's own delay.
func wasIssuedLate(r result.Result) bool {
	g := r.Generator
	return g != nil && g.Offered > 0 && hasP99(r) && g.Late99 > lateNoted*r.Latency.P99
}

// MarksAbout explains the marks in the table. It returns "" if there are none.
func (t *Table) MarksAbout() string { return t.marksAbout(true) }

func (t *Table) marksAbout(all bool) string {
	var used distinct
	for _, legend := range markLegends {
		for _, r := range t.Rows {
			for i, c := range r.Cells {
				if strings.Contains(c.Marks, legend.mark) && (all || t.Columns[i].Far == 0) {
					used = used.add(legend.mark + " " + legend.about)
				}
			}
		}
	}
	if len(used) == 0 {
		return ""
	}
	return strings.Join(used, "; ") + aside(cmp.Or(t.marksExplained, "see below"))
}
