package report

import (
	"slices"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// overloadAbout explains the table of overload.
const overloadAbout = "Load is the rate as a multiple of the capacity. Answered writes succeeded within their deadline; p50 and p99 are theirs. " +
	"Refused writes were certainly not applied. Late ones had no answer in time, and may have been applied. " +
	"A write counts once, when it ends. Applied entries beyond the answered ones were work for callers who had left."

// overloadTable returns the outcomes of the writes in the groups with a deadline. It has no rows if
// there are none.
func overloadTable(groups []result.Group) *Table {
	t := &Table{ID: "overload", Title: "Answered against offered", About: overloadAbout}
	type column struct {
		Column
		text func(*result.Group) string
	}
	count := func(field string) func(*result.Group) string {
		return func(g *result.Group) string { return rateText(g.Value(field)) }
	}
	ofCapacity := func(g *result.Group, perS float64) string {
		if g.Key.Capacity == 0 {
			return ""
		}
		return ratioText(perS / g.Key.TotalCapacity())
	}
	percentile := func(name string) column {
		f := &figuresNamed(name)[0]
		return column{Column{Title: name}, f.of}
	}
	columns := []column{
		{Column{Title: "load"}, func(g *result.Group) string { return ofCapacity(g, g.Key.Rate) }},
		{Column{Title: "offered/s"}, count("offered_per_s")},
		{Column{Title: "answered/s"}, count("put_per_s")},
		{Column{Title: "vs capacity"}, func(g *result.Group) string { return ofCapacity(g, g.Value("put_per_s")) }},
		{Column{Title: "refused/s"}, count("refused_per_s")},
		{Column{Title: "late/s"}, count("late_per_s")},
		{Column{Title: "applied/s"}, count("applied_per_s")},
		percentile("p50"), percentile("p99"),
		{Column{Title: recovery.Name}, func(g *result.Group) string {
			if g.Key.Event == "" {
				return ""
			}
			return recovery.of(g)
		}},
	}
	columns = slices.DeleteFunc(columns, func(c column) bool {
		return !slices.ContainsFunc(groups, func(g result.Group) bool { return g.Key.CountsLate() && c.text(&g) != "" })
	})
	for _, c := range columns {
		t.Columns = append(t.Columns, c.Column)
	}
	for i := range groups {
		if !groups[i].Key.CountsLate() {
			continue
		}
		row := Row{group: i}
		for _, c := range columns {
			cell, figure := Cell{Text: c.text(&groups[i])}, c.Title
			if c.Title == "answered/s" {
				cell.Strong, figure = true, "put/s"
			}
			for _, f := range figuresNamed(figure) {
				cell.Marks = f.marks(&groups[i])
			}
			row.Cells = append(row.Cells, cell)
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

// overloaded holds a run's data for the overload charts. Rates are in writes per second.
type overloaded struct {
	Due      float64 `json:"due"`
	Capacity float64 `json:"capacity"` // total over all Raft groups; 0 if unlimited
	Stall    bool    `json:"stall"`
}

// newOverloaded returns nil for a group without a deadline.
func newOverloaded(g *result.Group) *overloaded {
	if !g.Key.CountsLate() {
		return nil
	}
	return &overloaded{Due: g.Key.Rate, Capacity: g.Key.TotalCapacity(), Stall: g.Key.Event == setting.EventStall}
}
